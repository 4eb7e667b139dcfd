"""What no schema sees: that the parts fit each other, and what a cluster of voters needs of Kubernetes."""

import re


def selects(selector, labels):
    return bool(selector) and selector.items() <= labels.items()


def every_selector_finds_the_pods(rendered):
    labels = rendered.template()["metadata"]["labels"]
    workload, pod = rendered.workload(), rendered.pod()
    selectors = {"StatefulSet": workload["spec"]["selector"]["matchLabels"]}
    for service in rendered.of("Service"):
        selectors[f"Service/{service['metadata']['name']}"] = service["spec"]["selector"]
    for kind in ("PodDisruptionBudget", "PodMonitor"):
        for document in rendered.of(kind):
            selectors[kind] = document["spec"]["selector"]["matchLabels"]
    for policy in rendered.of("NetworkPolicy"):
        selectors["NetworkPolicy"] = policy["spec"]["podSelector"]["matchLabels"]
    for constraint in pod.get("topologySpreadConstraints", []):
        selectors["topologySpreadConstraints"] = constraint["labelSelector"]["matchLabels"]
    for term in pod.get("affinity", {}).get("podAntiAffinity", {}).get("requiredDuringSchedulingIgnoredDuringExecution", []):
        selectors["podAntiAffinity"] = term["labelSelector"]["matchLabels"]
    for who, selector in selectors.items():
        if not selects(selector, labels):
            yield f"{who} selects {selector}, the pods are {labels}"


def every_named_port_exists(rendered):
    ports = {port["name"] for port in rendered.container()["ports"]}
    asked = [(f"Service/{service['metadata']['name']}", port["targetPort"])
             for service in rendered.of("Service") for port in service["spec"]["ports"]]
    asked += [(probe, rendered.container().get(probe, {}).get("httpGet", {}).get("port"))
              for probe in ("startupProbe", "readinessProbe", "livenessProbe")]
    asked += [("NetworkPolicy", port["port"])
              for policy in rendered.of("NetworkPolicy") for rule in policy["spec"]["ingress"] for port in rule["ports"]]
    asked += [("PodMonitor", endpoint["port"])
              for monitor in rendered.of("PodMonitor") for endpoint in monitor["spec"]["podMetricsEndpoints"]]
    for who, port in asked:
        if port not in ports:
            yield f"{who} asks for port {port}, the container has {sorted(ports)}"


def peers_are_reached_by_peers_alone(rendered):
    policies = rendered.of("NetworkPolicy")
    rules = [rule for policy in policies for rule in policy["spec"]["ingress"]
             if any(port["port"] == "cluster" for port in rule["ports"])]
    backups = [job["spec"]["jobTemplate"]["spec"]["template"] for job in rendered.of("CronJob")]
    own_pods = [template["metadata"]["labels"] for template in (rendered.template(), *backups)]
    if not rules:
        yield "no NetworkPolicy lets peers reach the port cluster"
    for rule in rules:
        sources = rule.get("from", [{}])
        if not all(list(source) == ["podSelector"] and any(selects(source["podSelector"]["matchLabels"], own) for own in own_pods)
                   for source in sources):
            yield f"the port cluster is open to more than the pods: {sources}"


def pods_find_each_other_before_they_are_ready(rendered):
    spec = rendered.workload()["spec"]
    service = rendered.the("Service", spec["serviceName"])["spec"]
    if service.get("clusterIP") != "None" or not service.get("publishNotReadyAddresses"):
        yield f"{spec['serviceName']} has to be headless and to publish addresses that are not ready"
    if spec.get("podManagementPolicy") != "Parallel":
        yield "pods that start one after the other never form a cluster: each waits for the others"


def disks_outlive_pods(rendered):
    spec = rendered.workload()["spec"]
    if set(spec.get("persistentVolumeClaimRetentionPolicy", {}).values()) != {"Retain"}:
        yield "a claim that is deleted with its pod costs a member its votes"


def one_pod_at_a_time(rendered):
    for budget in rendered.of("PodDisruptionBudget"):
        if budget["spec"].get("maxUnavailable") != 1:
            yield "PodDisruptionBudget: more than one member may be taken away at once"
    if not rendered.of("PodDisruptionBudget"):
        yield "there is no PodDisruptionBudget"


def a_stop_has_time(rendered):
    """Grace is more than `node.drain_wait` and `limits.shutdown_timeout` together, as the configuration says them."""
    configuration = configuration_of(rendered)
    seconds = lambda key, default: int((re.search(rf'^{key} *= *"(\d+)s"', configuration, re.M) or [0, default])[1])
    stop = seconds("drain_wait", 0) + seconds("shutdown_timeout", 10)
    grace = rendered.pod()["terminationGracePeriodSeconds"]
    if grace < stop + 10:
        yield f"a stop may take {stop} s and then some, but the grace period is {grace} s"


def configuration_of(rendered):
    [volume] = [volume for volume in rendered.pod()["volumes"] if volume["name"] == "config"]
    return rendered.the("ConfigMap", volume["configMap"]["name"])["data"]["quartet.toml"]


def images_are_pinned(rendered):
    image = rendered.container()["image"]
    if not re.search(r":v?\d+\.\d+[^/]*$|@sha256:", image):
        yield f"image {image} has no version"


def probes_ask_the_right_thing(rendered):
    container = rendered.container()
    for probe, path in {"startupProbe": "/livez", "readinessProbe": "/readyz", "livenessProbe": "/livez"}.items():
        if container.get(probe, {}).get("httpGet", {}).get("path") != path:
            yield f"{probe} does not ask {path}"


def nothing_more_is_allowed_than_needed(rendered):
    """The profile `restricted` of Pod Security, a root that is not written, and no word with the API server."""
    pod, container = rendered.pod(), rendered.container()
    own, shared = container.get("securityContext", {}), pod.get("securityContext", {})
    wanted = {
        "runAsNonRoot": shared.get("runAsNonRoot") is True and shared.get("runAsUser", 0) > 0,
        "seccompProfile": shared.get("seccompProfile", {}).get("type") == "RuntimeDefault",
        "allowPrivilegeEscalation": own.get("allowPrivilegeEscalation") is False,
        "capabilities": own.get("capabilities") == {"drop": ["ALL"]},
        "readOnlyRootFilesystem": own.get("readOnlyRootFilesystem") is True,
        "automountServiceAccountToken": pod.get("automountServiceAccountToken") is False,
        "enableServiceLinks": pod.get("enableServiceLinks") is False,
    }
    yield from (f"{what} is not as it should be" for what, good in wanted.items() if not good)


def memory_has_a_limit_and_time_has_none(rendered):
    limits = rendered.container()["resources"]["limits"]
    if "memory" not in limits or "cpu" in limits:
        yield f"limits are {sorted(limits)}: memory has to have one, and a leader that is throttled loses its office"


def every_volume_is_there(rendered):
    pod = rendered.pod()
    volumes = {volume["name"] for volume in pod["volumes"]}
    volumes |= {claim["metadata"]["name"] for claim in rendered.workload()["spec"]["volumeClaimTemplates"]}
    mounts = {mount["name"] for mount in rendered.container()["volumeMounts"]}
    if mounts != volumes:
        yield f"volumes {sorted(volumes)}, mounted {sorted(mounts)}"
    made = {certificate["spec"]["secretName"] for certificate in rendered.of("Certificate")}
    secrets = {volume["secret"]["secretName"] for volume in pod["volumes"] if "secret" in volume}
    scraping = [endpoint for monitor in rendered.of("PodMonitor") for endpoint in monitor["spec"]["podMetricsEndpoints"]]
    tokens = {endpoint["authorization"]["credentials"]["name"] for endpoint in scraping}
    if tokens - secrets:
        yield f"Prometheus brings the token of {sorted(tokens)}, which the nodes do not have"
    if made and secrets - made - tokens != {"quartet-passwords"}:
        yield f"secrets {sorted(secrets)}, made {sorted(made)}: the one of passwords is people's"


def certificates_speak_for_every_pod(rendered):
    names = {uri for certificate in rendered.of("Certificate") for uri in certificate["spec"].get("uris", [])}
    workload = rendered.workload()
    pods = {f"quartet:node:{workload['metadata']['name']}-{ordinal}" for ordinal in range(workload["spec"]["replicas"])}
    if names and pods - names:
        yield f"no certificate names {sorted(pods - names)}"


def seeds_are_the_first_pods(rendered):
    workload = rendered.workload()
    name, service = workload["metadata"]["name"], workload["spec"]["serviceName"]
    pods = [f"{name}-{ordinal}={name}-{ordinal}.{service}:2883" for ordinal in range(workload["spec"]["replicas"])]
    seeds = re.findall(r'"([\w-]+=[\w.-]+:\d+)"', configuration_of(rendered))
    if seeds != pods:
        yield f"seeds are {seeds}, the pods {pods}"


RULES = [rule for name, rule in list(globals().items())
         if callable(rule) and rule.__module__ == __name__ and name not in ("selects", "configuration_of")]


def faults(rendered):
    for rule in RULES:
        for fault in rule(rendered):
            yield f"{rule.__name__}: {fault}"
