"""Each value of the chart arrives in the manifests, and unknown ones are refused."""

import rendered
import schemas

VALUES = (
    "image.registry=r.example,image.tag=7,image.pullPolicy=Always,imagePullSecrets[0].name=pull,nodeSelector.disk=ssd,tolerations[0].key=mqtt,"
    "assignedIds=true,podSecurityContext.runAsUser=7,securityContext.readOnlyRootFilesystem=false,podLabels.team=a,replicas=1,"
    "extraEnv[0].name=A,extraVolumes[0].name=v,extraVolumeMounts[0].name=v,extraVolumeMounts[0].mountPath=/v,"
    "acl=default deny,linkSecrets=mine,backup.enabled=true,backup.keep=3,siteFromZone=true,apply.file=[streams.a],apply.secret=shop"
)
NAME = "app.kubernetes.io/name"


def of_nodes():
    """Pairs of what the chart has and what it should have, as in the next functions."""
    for value, resources in (
        ("requests.cpu=1", {"requests": {"cpu": 1, "memory": "4Gi"}, "limits": {"memory": "4Gi"}}),
        ("limits.cpu=1", {"requests": {"memory": "4Gi"}, "limits": {"cpu": 1, "memory": "4Gi"}}),
        ("requests.memory=8Gi", {"requests": {"memory": "8Gi"}}),
        ("limits.memory=1Gi", {"limits": {"memory": "1Gi"}}),
    ):
        yield rendered.helmed(f"resources.{value}").container()["resources"], resources
    for value, image in (
        ("replicas=3", "g.example/quartet"),
        ("image.repository=team/q", "g.example/team/q"),
        ("image.repository=r.example/q", "r.example/q"),
        ("image.registry=r.example", "r.example/quartet"),
        ("image=q:1", "q"),
    ):
        yield rendered.helmed("global.imageRegistry=g.example", value).container()["image"].split(":")[0], image
    for value, name in ("replicas=3", "quartet"), ("priorityClassName=", None), ("priorityClassName=high", "high"):
        yield rendered.helmed("priorityClass=false", value).pod().get("priorityClassName"), name
    yield "1 or 3" in rendered.refused("replicas=2"), True
    yield rendered.refused("replicas=2", "extraEnv[0].name=QUARTET__CLUSTER__SEEDS"), ""


def of_monitoring():
    chart = rendered.helmed("monitoring=true,monitoringLabels.release=stack,monitoringNamespace=watch,backup.alertAfterHours=180")
    for kind in "PodMonitor", "PrometheusRule":
        yield chart.the(kind, "quartet")["metadata"]["labels"].get("release"), "stack"
    yield admitted(chart, "quartet", "http"), [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "watch"}}}]
    yield str(chart.the("PrometheusRule", "quartet")).count("> 180 * 3600"), 1
    yield len(chart.the("Secret", "quartet-metrics")["data"]["token"]), 56
    chart = rendered.helmed("monitoring=true,metricsSecret=mine")
    [endpoint] = chart.the("PodMonitor", "quartet")["spec"]["podMetricsEndpoints"]
    yield (endpoint["authorization"]["credentials"]["name"], chart.pod()["volumes"][-1]["secret"]["secretName"]), ("mine", "mine")
    yield len(chart.of("Secret")), 0


def of_http():
    chart = rendered.helmed("certManager=true,http.enabled=true,http.secret=mine,http.from[0].podSelector.matchLabels.app=shop")
    yield admitted(chart, "quartet-http", "http"), [{"podSelector": {"matchLabels": {"app": "shop"}}}]
    yield (chart.pod()["volumes"][-1]["secret"]["secretName"], len(chart.of("Certificate"))), ("mine", 3)
    chart = rendered.documents(rendered.run(*rendered.helm(["template"], ["certManager=true,http.enabled=true"]), "--namespace=plant"))
    yield chart.the("Certificate", "quartet-http")["spec"]["dnsNames"][2], "quartet-http.plant.svc"


def of_apply():
    plain, forced = rendered.helmed("apply.file=a"), rendered.helmed("apply.file=a,apply.prune=true,apply.force=true")
    yield plain.workload(), rendered.helmed().workload()
    yield admitted(plain, "quartet-apply", "cluster"), [{"podSelector": {"matchLabels": {NAME: "quartet-apply"}}}]
    flags = {"--if-changed", "--prune", "--force"}
    for chart, wanted in (plain, {"--if-changed"}), (forced, flags):
        yield flags & set(chart.the("Job", "quartet-apply")["spec"]["template"]["spec"]["containers"][0]["command"][-1].split()), wanted
    yield plain.the("ConfigMap", "quartet-apply") == forced.the("ConfigMap", "quartet-apply"), False
    yield rendered.helmed("apply.file=a,replicas=0").of("Job"), []
    for file, waits in ("acl = 'default deny'", True), ("# acl = 'default deny'", False):
        names = [variable["name"] for variable in rendered.helmed(f"apply.file={file}").container()["env"]]
        yield "QUARTET__SETTINGS__WAIT_FOR_FIRST_ACL" in names, waits
    asks = r"podLabels.sidecar\.istio\.io/inject=yes,podAnnotations.linkerd\.io/inject=enabled"
    for values, wanted in ("replicas=3", ("false", "disabled")), (asks, ("yes", "enabled")):
        chart = rendered.helmed("apply.file=a,backup.enabled=true", values)
        for job in *chart.of("Job"), chart.the("CronJob", "quartet-backup")["spec"]["jobTemplate"]:
            pod = job["spec"]["template"]["metadata"]
            yield (pod["labels"]["sidecar.istio.io/inject"], pod["annotations"]["linkerd.io/inject"]), wanted


def admitted(chart, policy, port):
    [rule] = [rule for rule in chart.the("NetworkPolicy", policy)["spec"]["ingress"] if rule["ports"] == [{"port": port}]]
    return rule["from"]


def faults():
    chart = rendered.helmed(VALUES)
    yield from schemas.faults(chart)
    job = chart.the("CronJob", "quartet-backup")["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    env = {variable["name"]: variable.get("value") for variable in chart.container()["env"]}
    volumes = {volume["name"]: volume for volume in chart.pod()["volumes"]}
    pairs = [
        (chart.the("ConfigMap", volumes["config"]["configMap"]["name"])["data"]["access-list"], "default deny"),
        (env["QUARTET__CLUSTER__SEEDS"].count("="), 1),
        ({"A", "QUARTET__ACCESS__FILE", "QUARTET__LINKS__SECRETS", "QUARTET__NODE__SITE"} - set(env), set()),
        ({mount["name"] for mount in chart.container()["volumeMounts"]} & set(volumes) >= {"v", "links"}, True),
        (chart.template()["metadata"]["labels"]["team"], "a"),
        (job["containers"][0]["env"][0]["value"], "3"),
    ]
    jobs = [document["spec"]["template"] for document in (*chart.of("Job"), chart.the("CronJob", "quartet-backup")["spec"]["jobTemplate"])]
    labels = sorted((template["metadata"]["labels"][NAME], template["metadata"]["labels"].get("team")) for template in jobs)
    pairs.append((labels, [("quartet-apply", "a"), ("quartet-backup", "a"), ("quartet-backup-volume", "a")]))
    pairs += [*of_nodes(), *of_monitoring(), *of_http(), *of_apply()]
    for pod in chart.pod(), *(template["spec"] for template in jobs):
        [container] = pod["containers"]
        pairs += [
            ((container["image"], container["imagePullPolicy"]), ("r.example/quartet:7", "Always")),
            ((pod["imagePullSecrets"], pod["nodeSelector"], pod["tolerations"]), ([{"name": "pull"}], {"disk": "ssd"}, [{"key": "mqtt"}])),
            ((pod["securityContext"]["runAsUser"], pod["securityContext"].get("fsGroup")), (7, None)),
            (container["securityContext"]["readOnlyRootFilesystem"], False),
        ]
    yield from (f"the chart has {found} for {wanted}" for found, wanted in pairs if found != wanted)
    for unknown in "replicaCount", "image.name", "storage.storageClass", "apply.text", "http.from[0].podSelector.app":
        if unknown.split(".")[-1] not in rendered.refused(f"{unknown}=1"):
            yield f"the chart takes the unknown value {unknown}"
