apiVersion: batch/v1
kind: CronJob
metadata:
  name: quartet-backup
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # So that a job which hangs does not keep the next one from starting.
      activeDeadlineSeconds: 72000
      template:
        metadata:
          labels:
            # Not the name of the nodes: their services would send clients here.
            app.kubernetes.io/name: quartet-backup
            # With the sidecar of a service mesh, the job might never end.
            sidecar.istio.io/inject: "false"
          annotations:
            linkerd.io/inject: disabled
        spec:
          restartPolicy: OnFailure
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: quartet:0.9.0
              workingDir: /etc/quartet/cluster
              command:
                - sh
                - -c
                # The files of cert-manager, or those of `quartet cert`.
                - |
                  if [ -e tls.crt ]; then set tls.crt tls.key ca.crt; else set quartet-0.pem quartet-0.key authority.pem; fi
                  exec quartet backup create /backups --keep "$KEEP" --address quartet-headless:2883 --certificate "$1" --key "$2" --authority "$3"
              env:
                - {name: KEEP, value: "7"}
              resources:
                requests: {cpu: 100m, memory: 128Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: cluster-certificate, mountPath: /etc/quartet/cluster, readOnly: true}
                - {name: backups, mountPath: /backups}
          volumes:
            - name: cluster-certificate
              secret: {secretName: quartet-cluster, defaultMode: 0440}
            - name: backups
              persistentVolumeClaim: {claimName: quartet-backup}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: quartet-backup
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources:
    # For eight backups of a cluster that has used its whole budget, half of 20Gi.
    requests: {storage: 80Gi}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quartet-backup
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: quartet
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: quartet-backup
      ports:
        - port: cluster
