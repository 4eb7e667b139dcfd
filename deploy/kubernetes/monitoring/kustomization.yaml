# For Prometheus's operator and Grafana's sidecar: what to scrape, when to alert, and a dashboard.
# The nodes and Prometheus share the key `token` of the Secret `quartet-metrics`. Create that: docs/kubernetes.md shows how.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - pod-monitor.yaml
  - alerts.yaml
  - ../../grafana
patches:
  - target: {kind: StatefulSet, name: quartet}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: QUARTET__HTTP__METRICS_TOKEN, value: /etc/quartet/metrics/token}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: metrics-token, mountPath: /etc/quartet/metrics, readOnly: true}
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: metrics-token, secret: {secretName: quartet-metrics, defaultMode: 0440}}
