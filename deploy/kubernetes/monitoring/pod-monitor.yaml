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
        credentials: {name: quartet-metrics, key: token}
