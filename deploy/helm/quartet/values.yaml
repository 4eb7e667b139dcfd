# Changes to ../../kubernetes/production, which has the defaults and their reasons. One cluster for each namespace: names do not depend on
# the release.

# Pods. With 1 the cluster is that pod alone. Beyond the first three a pod waits until it is added: docs/kubernetes.md.
replicas: 3

# The image: all of it as one text, or some of its parts. What is left out is quartet with the chart's own version.
#   image: {registry: registry.example.org, repository: quartet, tag: 0.6.0, digest: "", pullPolicy: IfNotPresent}
image: null
imagePullSecrets: []

# The access list (ACL). A change restarts one pod after the other, and replaces the list of the cluster.
acl: ""

# The name of a secret of yours, with a key for each password or token that links name.
linkSecrets: ""

# Of the pods, as Kubernetes has them. `affinity` is laid over the rule that gives each pod a machine of its own.
nodeSelector: {}
tolerations: []
affinity: {}
podAnnotations: {}
podLabels: {}
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# Whether each node takes the zone of its pod as its site. Kubernetes gives pods that label from 1.35 on.
siteFromZone: false

# With a name, the pods also get the token of that service account.
serviceAccountName: ""

# Laid over those of the manifests.
podSecurityContext: {}
securityContext: {}

# Leaves out the ids of user and group, for OpenShift, which assigns them.
assignedIds: false

# A CronJob, with a volume that `helm uninstall` keeps.
backup:
  enabled: false
  schedule: "0 3 * * *"
  keep: 7
  size: 80Gi
  class: ""

# quartet.toml as a whole; empty: that of ../../kubernetes/production.
configuration: ""

storage:
  size: 20Gi
  # Storage class; empty: the cluster's own.
  class: ""

# Of the container, as Kubernetes has them; empty: those of ../../kubernetes/production.
resources: {}

service:
  # Of the service that clients connect to.
  type: LoadBalancer
  annotations: {}

# Who makes the certificates. docs/kubernetes.md has the commands.
#   certManager: true      cert-manager does, and renews them
#   ownAuthority: true     you did, with `quartet cert`: the secrets quartet-cluster and quartet-clients hold its files
# With neither the secrets hold tls.crt, tls.key and ca.crt from elsewhere, the same for all pods.
certManager: false
ownAuthority: false

# The name that clients connect to, for the certificate that cert-manager makes; empty: that of ../../kubernetes/tls, an example.
host: ""

# The priority class quartet is there once for a whole Kubernetes: false for every release but the first.
priorityClass: true

# Custom resources of Prometheus's operator: what to scrape, when to alert.
monitoring: false
