"""Says what is wrong with the files in deploy/, one line a fault."""

import sys

import chart_values
import composed
import made
import observed
import outages
import ports
import released
import rendered
import rules
import schemas
import planted_faults

faults = [*made.faults(), *observed.faults(), *composed.faults(), *released.faults(), *chart_values.faults(), *outages.faults()]
faults += ports.faults()
renderings = rendered.everything()
for name, documents in renderings.items():
    faults += [f"{name}: {fault}" for fault in (*schemas.faults(documents), *rules.faults(documents))]
faults += planted_faults.unseen(renderings["production, tls, monitoring"])
by_name = lambda documents: {(document["kind"], document["metadata"]["name"]): document for document in documents}
for chart, overlay in (
    ("chart", "production"), ("chart, ownAuthority", "production, own-authority"), ("chart, http", "production, tls, http"),
    ("chart, strict", "production, strict"),
):
    # These annotations are for Helm's upgrades.
    for document in (*renderings[chart].of("ConfigMap"), renderings[chart].workload()):
        del document["metadata"]["annotations"]
    if by_name(renderings[chart]) != by_name(renderings[overlay]):
        faults.append(f"{chart}: it is not deploy/kubernetes/{overlay}")
if "both true" not in rendered.refused("certManager=true", "ownAuthority=true"):
    faults.append("the chart takes two makers of certificates")
for value, said in ("certManager=false", True), ("ownAuthority=true", False):
    if ("quartet-clients hold tls.crt" in rendered.noted(value)) != said:
        faults.append(f"the chart with {value} does not say who makes the certificates")
if any(word not in rendered.noted() for word in ("acl (", "backup.enabled")):
    faults.append("the chart's notes do not say what is missing for production")
if "missing" in rendered.noted("acl=default deny,backup.enabled=true"):
    faults.append("the chart's notes miss something in a complete release")
twice = rendered.helmed("strict=true,extraEnv[0].name=QUARTET__SETTINGS__STRICT,extraEnv[0].value=no").container()["env"]
if [variable["value"] for variable in twice if variable["name"] == "QUARTET__SETTINGS__STRICT"] != ["no"]:
    faults.append("extraEnv does not replace a variable of the chart")
laid = renderings["chart with all"]
if laid.the("Certificate", "quartet-clients")["spec"]["dnsNames"][0] != "mqtt.acme.example" or laid.of("PriorityClass"):
    faults.append("the chart does not lay host and priorityClass over the manifests")
print(*faults, sep="\n")
print(f"{sum(map(len, renderings.values()))} documents, {len(rules.RULES)} rules, {len(planted_faults.PLANTED)} planted faults, {len(faults)} faults")
sys.exit(bool(faults))
