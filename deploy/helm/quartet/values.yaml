# Changes to ../../kubernetes/production, which has the defaults and their reasons. One cluster for each namespace: names do not depend on
# the release.

# Pods. A new cluster has 1 or 3. A further pod waits until it is added, and so does `--wait`: docs/kubernetes.md has the steps.
replicas: 3

# The image: all of it as one text, or some of its parts. What is left out is quartet with the chart's own version.
#   image: {registry: registry.example.org, repository: quartet, tag: 0.9.0, digest: "", pullPolicy: IfNotPresent}
# Parts that name no registry get global.imageRegistry.
image: null
imagePullSecrets: []

# Whether the cluster closes a denied MQTT 3.x client, and makes no guess about duplicates: docs/strict.md. It counts when the cluster forms.
# For one that runs already, also run: kubectl exec quartet-0 -- quartet settings set strict=true
strict: false

# The access list (ACL). A change restarts one pod after the other, and replaces the list of the cluster.
acl: ""

# Streams, queues, links, users, limits, settings and the ACL from a file: docs/apply.md. A change restarts no pod.
apply:
  # The text of the file.
  file: ""
  # The name of a secret of yours. Each key is a variable for `password_env`, and a file in /etc/quartet/secrets for `password_file`.
  secret: ""
  # Whether to remove what an earlier file made and this one lacks.
  prune: false
  # Whether a change may delete messages.
  force: false
  # How long the job waits for a cluster that serves. Keep it below Helm's --timeout.
  waitSeconds: 240

# Lets pods publish and use the API at https://quartet-http.NAMESPACE.svc.
http:
  enabled: false
  # The name of a secret of yours, with tls.crt and tls.key for that host; empty: quartet-http, which certManager=true makes.
  secret: ""
  # Who may connect, as in a NetworkPolicy; empty: the pods of this namespace.
  from: []

# The name of a secret of yours, with a key for each password or token that links name.
linkSecrets: ""

# Of the pods, as Kubernetes has them. `affinity` is laid over the rule that gives each pod a machine of its own.
# The jobs get nodeSelector, tolerations and podLabels too.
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
  # With `monitoring`: the age of the last backup at which QuartetBackupOld fires.
  alertAfterHours: 36
  keep: 7
  size: 80Gi
  class: ""

# quartet.toml as a whole; empty: that of ../../kubernetes/production.
configuration: ""

# To change these later, see "Grow the disks" in docs/kubernetes.md.
storage:
  size: 20Gi
  # Storage class; empty: the cluster's own.
  class: ""

# Of the container, as Kubernetes has them; empty: those of ../../kubernetes/production. Its memory also stays if you name none.
resources: {}

# The service that clients connect to. Its fields are as Kubernetes has them; empty: the default.
service:
  type: LoadBalancer
  annotations: {}
  labels: {}
  # Numbers by the name of the port: mqtt, websocket, or one of extraListeners. For example {websocket: 443}.
  ports: {}
  nodePorts: {}
  # Only for the type LoadBalancer. Kubernetes cannot change the class of an existing balancer.
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  loadBalancerIP: ""
  allocateLoadBalancerNodePorts: null
  # Empty: Local, so that the nodes see the addresses of clients.
  externalTrafficPolicy: ""
  internalTrafficPolicy: ""
  trafficDistribution: ""
  sessionAffinity: ""
  clusterIP: ""
  externalIPs: []
  # IPv6 also needs listeners on [::] in `configuration`.
  ipFamilyPolicy: ""
  ipFamilies: []

# More listeners, by the name of their port. Each gets that port in the pods and the service, and a rule in the network policy.
#   devices:
#     port: 8884
#     settings: {tls: true, tenant: plant}    keys of [[listener]]; with tls, the default certificate is that of quartet-clients
#     from: []                                who may connect, as in a NetworkPolicy; empty: everybody
#     portsOnly: false                        true if `configuration` or `extraEnv` has the listener already
extraListeners: {}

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
# The class of the nodes; "": none. If you may not create classes, set this too.
priorityClassName: quartet

# Custom resources of Prometheus's operator: what to scrape, when to alert.
monitoring: false
# Their labels. kube-prometheus-stack selects by {release: ITS-RELEASE}.
monitoringLabels: {}
# The namespace that may scrape the nodes.
monitoringNamespace: monitoring
# A Secret of yours whose key `token` shows the names of tenants in /metrics. Empty: `monitoring` makes `quartet-metrics`.
# Argo CD would make that anew at each sync.
metricsSecret: ""
