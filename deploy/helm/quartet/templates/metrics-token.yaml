{{- /* The token with which Prometheus sees the names of tenants in /metrics. An upgrade keeps it. */ -}}
{{- if and .Values.monitoring (not .Values.metricsSecret) }}
apiVersion: v1
kind: Secret
metadata:
  name: quartet-metrics
  labels:
    app.kubernetes.io/name: quartet
data:
  token: {{ dig "data" "token" (randAlphaNum 40 | b64enc) (lookup "v1" "Secret" .Release.Namespace "quartet-metrics") | quote }}
{{- end }}
