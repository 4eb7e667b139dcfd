# Made from deploy/kubernetes by `QUARTET_BLESS=1` and the test `manifests_are_right`.
apiVersion: v1
data:
  quartet.toml: "# One file for all pods: their names and addresses come from the environment (base/statefulset.yaml).\n\n[node]\ndata_dir = \"\
    /var/lib/quartet\"\ndrain_wait = \"10s\"             # until the service's endpoints are without a pod that stops\n\n[[listener]]\naddress\
    \ = \"0.0.0.0:8883\"\ntls = true\ncertificate = \"/etc/quartet/clients/tls.crt\"\nkey = \"/etc/quartet/clients/tls.key\"\n\n[[listener]]\n\
    address = \"0.0.0.0:8084\"\nprotocol = \"websocket\"\ntls = true\ncertificate = \"/etc/quartet/clients/tls.crt\"\nkey = \"/etc/quartet/clients/tls.key\"\
    \n\n[cluster]\naddress = \"0.0.0.0:2883\"\ncertificate = \"/etc/quartet/cluster/tls.crt\"\nkey = \"/etc/quartet/cluster/tls.key\"\nauthority\
    \ = \"/etc/quartet/cluster/ca.crt\"\njoin = true                    # pods beyond the first three wait for: quartet cluster add\nseeds = [\n\
    \  \"quartet-0=quartet-0.quartet-headless:2883\",\n  \"quartet-1=quartet-1.quartet-headless:2883\",\n  \"quartet-2=quartet-2.quartet-headless:2883\"\
    ,\n]\n\n[authentication]\norder = [\"password_file\"]\n\n[authentication.password_file]\npath = \"/etc/quartet/passwords/passwords\"\n\n[http]\n\
    address = \"0.0.0.0:9884\"\n\n[limits]\nshutdown_timeout = \"60s\"       # clients are sent to the other nodes at a pace\n\n[log]\nformat\
    \ = \"json\"\n"
kind: ConfigMap
metadata:
  name: quartet-gdg9kf9d6d
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: quartet
  name: quartet
spec:
  externalTrafficPolicy: Local
  ports:
  - name: mqtt
    port: 8883
    targetPort: mqtt
  - name: websocket
    port: 8084
    targetPort: websocket
  selector:
    app.kubernetes.io/name: quartet
  sessionAffinity: None
  type: LoadBalancer
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: quartet
  name: quartet-headless
spec:
  clusterIP: None
  ports:
  - name: cluster
    port: 2883
    targetPort: cluster
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: quartet
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: quartet
  name: quartet-http
spec:
  ports:
  - appProtocol: http
    name: http
    port: 9884
    targetPort: http
  selector:
    app.kubernetes.io/name: quartet
---
apiVersion: scheduling.k8s.io/v1
description: Members of a Quartet cluster
kind: PriorityClass
metadata:
  name: quartet
value: 1000000
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: quartet-backup
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: 80Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: quartet
  name: quartet
spec:
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  revisionHistoryLimit: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: quartet
  serviceName: quartet-headless
  template:
    metadata:
      labels:
        app.kubernetes.io/name: quartet
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: quartet
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
      - args:
        - server
        - --config
        - /etc/quartet/config/quartet.toml
        env:
        - name: QUARTET__NODE__NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: QUARTET__CLUSTER__ADVERTISED_ADDRESS
          value: $(QUARTET__NODE__NAME).quartet-headless:2883
        - name: QUARTET_CONFIG
          value: /etc/quartet/config/quartet.toml
        image: quartet:0.9.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        name: quartet
        ports:
        - containerPort: 8883
          name: mqtt
        - containerPort: 8084
          name: websocket
        - containerPort: 2883
          name: cluster
        - containerPort: 9884
          name: http
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 5
        resources:
          limits:
            memory: 4Gi
          requests:
            cpu: '2'
            memory: 4Gi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 120
          httpGet:
            path: /livez
            port: http
          periodSeconds: 5
        volumeMounts:
        - mountPath: /etc/quartet/cluster
          name: cluster-certificate
          readOnly: true
        - mountPath: /etc/quartet/clients
          name: clients-certificate
          readOnly: true
        - mountPath: /etc/quartet/passwords
          name: passwords
          readOnly: true
        - mountPath: /var/lib/quartet
          name: data
        - mountPath: /etc/quartet/config
          name: config
          readOnly: true
      enableServiceLinks: false
      priorityClassName: quartet
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 90
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: quartet
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: cluster-certificate
        secret:
          defaultMode: 288
          secretName: quartet-cluster
      - name: clients-certificate
        secret:
          defaultMode: 288
          secretName: quartet-clients
      - name: passwords
        secret:
          defaultMode: 288
          secretName: quartet-passwords
      - configMap:
          name: quartet-gdg9kf9d6d
        name: config
  updateStrategy:
    type: RollingUpdate
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 20Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: quartet-backup
spec:
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 72000
      template:
        metadata:
          annotations:
            linkerd.io/inject: disabled
          labels:
            app.kubernetes.io/name: quartet-backup
            sidecar.istio.io/inject: 'false'
        spec:
          automountServiceAccountToken: false
          containers:
          - command:
            - sh
            - -c
            - 'if [ -e tls.crt ]; then set tls.crt tls.key ca.crt; else set quartet-0.pem quartet-0.key authority.pem; fi

              exec quartet backup create /backups --keep "$KEEP" --address quartet-headless:2883 --certificate "$1" --key "$2" --authority "$3"

              '
            env:
            - name: KEEP
              value: '7'
            image: quartet:0.9.0
            name: backup
            resources:
              requests:
                cpu: 100m
                memory: 128Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
            volumeMounts:
            - mountPath: /etc/quartet/cluster
              name: cluster-certificate
              readOnly: true
            - mountPath: /backups
              name: backups
            workingDir: /etc/quartet/cluster
          enableServiceLinks: false
          restartPolicy: OnFailure
          securityContext:
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 10001
            runAsNonRoot: true
            runAsUser: 10001
            seccompProfile:
              type: RuntimeDefault
          volumes:
          - name: cluster-certificate
            secret:
              defaultMode: 288
              secretName: quartet-cluster
          - name: backups
            persistentVolumeClaim:
              claimName: quartet-backup
  schedule: 0 3 * * *
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/name: quartet
  name: quartet
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: quartet
  unhealthyPodEvictionPolicy: IfHealthyBudget
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: quartet-authority
spec:
  commonName: quartet authority
  duration: 87600h
  isCA: true
  issuerRef:
    kind: Issuer
    name: quartet-self-signed
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Never
    size: 256
  renewBefore: 8760h
  secretName: quartet-authority
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: quartet-clients
spec:
  dnsNames:
  - mqtt.example.org
  - quartet
  duration: 2160h
  issuerRef:
    kind: Issuer
    name: quartet-authority
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
    size: 256
  renewBefore: 720h
  secretName: quartet-clients
  usages:
  - digital signature
  - server auth
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: quartet-cluster
spec:
  duration: 2160h
  issuerRef:
    kind: Issuer
    name: quartet-authority
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
    size: 256
  renewBefore: 720h
  secretName: quartet-cluster
  uris:
  - quartet:node:quartet-0
  - quartet:node:quartet-1
  - quartet:node:quartet-2
  - quartet:node:quartet-3
  - quartet:node:quartet-4
  usages:
  - digital signature
  - server auth
  - client auth
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: quartet-authority
spec:
  ca:
    secretName: quartet-authority
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: quartet-self-signed
spec:
  selfSigned: {}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/name: quartet
  name: quartet
spec:
  ingress:
  - ports:
    - port: mqtt
    - port: websocket
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: quartet
    ports:
    - port: cluster
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: http
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quartet
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quartet-backup
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: quartet-backup
    ports:
    - port: cluster
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quartet
  policyTypes:
  - Ingress
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: quartet
  labels:
    app.kubernetes.io/name: quartet
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: quartet
  podMetricsEndpoints:
  - port: http
    path: /metrics
    interval: 15s
    authorization:
      credentials:
        name: quartet-metrics
        key: token
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: quartet
  labels:
    app.kubernetes.io/name: quartet
spec:
  groups:
  - name: quartet
    rules:
    - record: job:quartet_last_seen_timestamp_seconds:max
      expr: max by (job) (timestamp(quartet_raft_is_leader)) or last_over_time(job:quartet_last_seen_timestamp_seconds:max[3d])
    - record: job:quartet_last_backup_timestamp_seconds:max
      expr: max by (job) (quartet_last_backup_timestamp_seconds > 0 or last_over_time(job:quartet_last_backup_timestamp_seconds:max[3d]))
    - alert: QuartetNoLeader
      expr: max by (job) (quartet_raft_has_leader) == 0 or ( time() - job:quartet_last_seen_timestamp_seconds:max < 7 * 86400 or job:quartet_last_seen_timestamp_seconds:max
        and on (job) up == 0 ) unless on (job) quartet_raft_is_leader
      for: 30s
      labels:
        severity: critical
      annotations:
        summary: Nobody leads the cluster {{ $labels.job }}, and nothing is acknowledged.
        description: Bring back nodes until a majority of the voters runs and reaches each other. `quartet cluster status` says who is missing.
    - alert: QuartetMemberMissing
      expr: max by (job, node) (quartet_alarm{kind="node-down"})
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: '{{ $labels.node }} of the cluster {{ $labels.job }} does not answer.'
        description: Start it again; if its disk is lost, replace it (`quartet cluster replace`). Restart no other node until then.
    - alert: QuartetNodeNotServing
      expr: max by (job, node) (quartet_alarm{kind="not-serving"})
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: '{{ $labels.node }} of the cluster {{ $labels.job }} takes no clients.'
        description: Its `/readyz?verbose` says why.
    - alert: QuartetCriticalAlarm
      expr: max by (job, kind, node) (max_over_time(quartet_alarm{severity="critical", kind!~"node-down|not-serving"}[5m]))
      labels:
        severity: critical
      annotations:
        summary: The cluster {{ $labels.job }} has the alarm {{ $labels.kind }}.
        description: '`quartet status --history` has its cause, and what to do.'
    - alert: QuartetAlarm
      expr: max by (job, kind, node) (quartet_alarm{severity="warning", kind!="stopping"})
      for: 2m
      labels:
        severity: warning
      annotations:
        summary: The cluster {{ $labels.job }} has the alarm {{ $labels.kind }}.
        description: '`quartet status --history` has its cause, and what to do.'
    - alert: QuartetElectionsRepeat
      expr: delta(max by (job) (quartet_raft_term)[15m:30s]) > 5
      labels:
        severity: warning
      annotations:
        summary: The leader of the cluster {{ $labels.job }} changed more than five times in a quarter of an hour.
        description: Look for nodes short of processor time, a slow disk, or a network that loses packets.
    - alert: QuartetMemberBehind
      expr: max by (job, peer) (quartet_raft_replication_lag_entries) > 10000
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: '{{ $labels.peer }} is {{ $value }} entries behind the leader''s log.'
        description: Its disk or its network does not keep up. Until it has caught up, it is no help when another node fails.
    - alert: QuartetSlowDisk
      expr: histogram_quantile(0.99, sum by (le, job, instance) (rate(quartet_fsync_seconds_bucket[5m]))) > 0.1
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: '{{ $labels.instance }} needs {{ $value | humanizeDuration }} for a synced write.'
        description: Whatever is acknowledged waits for one. Give the data directory a disk of its own; `quartet doctor` measures it.
    - alert: QuartetDiskNearReserve
      expr: quartet_disk_room_bytes < 2 * quartet_disk_reserve_bytes
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left.'
        description: Make room. Below `storage.disk_reserve` a node leaves service; if a majority needs it, messages are refused.
    - alert: QuartetCertificateEnds
      expr: quartet_certificate_not_after_seconds - time() < 7 * 86400 unless quartet_certificate_not_after_seconds - time() > (quartet_certificate_not_after_seconds
        - quartet_certificate_not_before_seconds) / 4
      labels:
        severity: warning
      annotations:
        summary: A certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
        description: Put a renewed one in its place (`quartet cert renew`, cert-manager); the node takes it up by itself.
    - alert: QuartetBackupOld
      expr: time() - job:quartet_last_backup_timestamp_seconds:max > 36 * 3600 unless time() - job:quartet_last_seen_timestamp_seconds:max > 7
        * 86400
      labels:
        severity: warning
      annotations:
        summary: The last backup of the cluster {{ $labels.job }} was stored {{ $value | humanizeDuration }} ago.
        description: Read the log of the job that runs `quartet backup create`, and check the room on its volume.
    - alert: QuartetBacklogRoomEnds
      expr: min by (job) (quartet_backlog_seconds_left) < 6 * 3600
      for: 2m
      labels:
        severity: warning
      annotations:
        summary: The room for waiting messages in the cluster {{ $labels.job }} lasts {{ $value | humanizeDuration }} at the present rate.
        description: Then publishers wait, or messages are dropped. `quartet backlog show` says whose queues use it.
    - alert: QuartetMessagesUndelivered
      expr: increase(max by (job, reason) (quartet_messages_undelivered_total{reason=~"session_expired|clean_start|too_large|refused_by_receiver|publisher_denied|control_characters|dead_letter"})[10m:30s])
        > 0
      labels:
        severity: warning
      annotations:
        summary: The cluster {{ $labels.job }} has dropped messages that it had accepted, for the reason {{ $labels.reason }}.
        description: The log of each node names the receivers, and says what to do.
    - alert: QuartetPublishersDenied
      expr: increase(max by (job) (quartet_publishes_denied_total)[10m:30s]) > 0
      labels:
        severity: warning
      annotations:
        summary: The cluster {{ $labels.job }} has acknowledged messages that their publishers may not publish.
        description: See `quartet dead-letters list`. If the denial is a mistake, correct it and run `quartet dead-letters retry`.
    - alert: QuartetMemoryAtMark
      expr: quartet_memory_used_bytes > 7 / 8 * quartet_memory_mark_bytes
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: '{{ $labels.instance }} refuses new clients to stay within its memory, or soon will.'
        description: Give the node more memory, or its clients fewer or shorter queues.
    - alert: QuartetStateDiffers
      expr: max by (job) (increase(quartet_digests_differing_total[1h])) > 0
      labels:
        severity: warning
      annotations:
        summary: The state of a node of the cluster {{ $labels.job }} differed from the majority's.
        description: It has stopped. Start it again, and it is rebuilt from its peers; report it with the logs and the state that it has kept.
    - alert: QuartetAccountWrong
      expr: max by (job, kind) (increase(quartet_faults_total[1h])) > 0
      labels:
        severity: warning
      annotations:
        summary: 'The core of a node of the cluster {{ $labels.job }} found a wrong account: {{ $labels.kind }}.'
        description: It is an error of Quartet, and the node goes on. Report it, with the logs, which say where and since when.
    - alert: QuartetLinkLags
      expr: max by (job, link) (quartet_link_lag_seconds) > 60
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: Messages wait for the link {{ $labels.link }} of the cluster {{ $labels.job }}.
        description: quartet link show says why they wait, and quartet backlog show how long the room lasts.
    - alert: QuartetLinkLeavesMessagesOut
      expr: max by (job, link) (increase(quartet_link_dropped_total[10m]) + increase(quartet_link_refused_total[10m])) > 0
      labels:
        severity: warning
      annotations:
        summary: Messages have not reached the target of the link {{ $labels.link }} of the cluster {{ $labels.job }}.
        description: Its queue was full, or the target refused them. See quartet link show.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quartet-http
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quartet
  policyTypes:
  - Ingress
  ingress:
  - from:
    - podSelector: {}
    ports:
    - port: http
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: quartet-http
spec:
  secretName: quartet-http
  duration: 2160h
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  usages:
  - digital signature
  - server auth
  dnsNames:
  - quartet-http
  - quartet-http.mqtt
  - quartet-http.mqtt.svc
  - quartet-http.mqtt.svc.cluster.local
  issuerRef:
    kind: Issuer
    name: quartet-authority
