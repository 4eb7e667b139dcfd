# For trying and for chaos tests: three small nodes on one machine. Everybody in the Kubernetes cluster may connect as a client.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../base
  - key.yaml
configMapGenerator:
  - name: quartet
    files: [quartet.toml]
patches:
  - target: {kind: StatefulSet, name: quartet}
    patch: |
      - op: replace
        path: /spec/template/spec/containers/0/resources/requests
        value: {cpu: 100m, memory: 256Mi}
      - op: replace
        path: /spec/volumeClaimTemplates/0/spec/resources/requests/storage
        value: 5Gi
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: key, persistentVolumeClaim: {claimName: quartet-key}}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: key, mountPath: /var/lib/quartet-key}
      # Only pods of one machine can share that volume.
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {app.kubernetes.io/name: quartet}}
