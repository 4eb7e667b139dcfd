"""Each value of the chart arrives in the manifests, and unknown ones are refused."""

import rendered
import schemas

VALUES = (
    "image.registry=r.example,image.tag=7,image.pullPolicy=Always,imagePullSecrets[0].name=pull,nodeSelector.disk=ssd,tolerations[0].key=mqtt,"
    "assignedIds=true,podSecurityContext.runAsUser=7,securityContext.readOnlyRootFilesystem=false,podLabels.team=a,replicas=1,"
    "extraEnv[0].name=A,extraVolumes[0].name=v,extraVolumeMounts[0].name=v,extraVolumeMounts[0].mountPath=/v,"
    "acl=default deny,linkSecrets=mine,backup.enabled=true,backup.keep=3,siteFromZone=true"
)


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
    for pod in chart.pod(), job:
        [container] = pod["containers"]
        pairs += [
            ((container["image"], container["imagePullPolicy"]), ("r.example/quartet:7", "Always")),
            ((pod["imagePullSecrets"], pod["nodeSelector"], pod["tolerations"]), ([{"name": "pull"}], {"disk": "ssd"}, [{"key": "mqtt"}])),
            ((pod["securityContext"]["runAsUser"], pod["securityContext"].get("fsGroup")), (7, None)),
            (container["securityContext"]["readOnlyRootFilesystem"], False),
        ]
    yield from (f"the chart has {found} for {wanted}" for found, wanted in pairs if found != wanted)
    for unknown in "replicaCount", "image.name", "storage.storageClass":
        if unknown.split(".")[-1] not in rendered.refused(f"{unknown}=1"):
            yield f"the chart takes the unknown value {unknown}"
