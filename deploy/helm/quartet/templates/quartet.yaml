{{- /* The manifests are those of kustomize (manifests.yaml); here the values are laid over them. */ -}}
{{- $values := .Values -}}
{{- /* With --reuse-values, those of a newer chart are missing. */ -}}
{{- $backup := $values.backup | default dict -}}
{{- $http := $values.http | default dict -}}
{{- $configuration := include "quartet.configuration" . }}
{{- $priorityClassName := include "quartet.priorityClassName" . }}
{{- /* Kubernetes refuses a pod whose class is gone. So a release that has made the class keeps it while its pods may name it. */}}
{{- $ownsClass := $values.priorityClass }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace "quartet" }}
{{- if dig "metadata" "annotations" "quartet/owns-priority-class" "" $running }}
  {{- $names := list $priorityClassName $running.spec.template.spec.priorityClassName }}
  {{- $ownsClass = or $ownsClass (has "quartet" $names) (not (include "quartet.rolledOut" $running)) }}
{{- end }}
{{- $ownAuthority := .Files.Get "own-authority.yaml" | fromYamlArray }}
{{- range $text := .Files.Get "manifests.yaml" | splitList "\n---\n" }}
{{- $document := fromYaml $text }}
{{- $kind := $document.kind }}
{{- $id := print $kind "/" $document.metadata.name }}
{{- $wanted := true }}
{{- if hasPrefix "cert-manager.io/" $document.apiVersion }}{{ $wanted = $values.certManager }}{{ end }}
{{- if hasPrefix "monitoring.coreos.com/" $document.apiVersion }}
  {{- $wanted = $values.monitoring }}
  {{- with $values.monitoringLabels }}{{ $_ := merge $document.metadata.labels . }}{{ end }}
{{- end }}
{{- if eq $kind "PriorityClass" }}{{ $wanted = $ownsClass }}{{ end }}
{{- if eq $document.metadata.name "quartet-backup" }}{{ $wanted = $backup.enabled }}{{ end }}
{{- if eq $kind "StatefulSet" }}
  {{- $_ := set $document.spec "replicas" (int $values.replicas) }}
  {{- $container := first $document.spec.template.spec.containers }}
  {{- $_ := include "quartet.pod" (list $document.spec.template $values) }}
  {{- $_ := unset $document.spec.template.spec "priorityClassName" }}
  {{- with $priorityClassName }}{{ $_ := set $document.spec.template.spec "priorityClassName" . }}{{ end }}
  {{- if $ownsClass }}{{ $_ := set $document.metadata "annotations" (dict "quartet/owns-priority-class" "true") }}{{ end }}
  {{- if $values.ownAuthority }}{{ $_ := set $container "env" (concat $container.env $ownAuthority) }}{{ end }}
  {{- $_ := include "quartet.node" (list $document.spec.template $values) }}
  {{- $_ := include "quartet.containerPorts" (list $container $values) }}
  {{- $claim := first $document.spec.volumeClaimTemplates }}
  {{- $_ := set $claim.spec.resources.requests "storage" $values.storage.size }}
  {{- with $values.storage.class }}{{ $_ := set $claim.spec "storageClassName" . }}{{ end }}
  {{- range $volume := $document.spec.template.spec.volumes }}
    {{- if eq $volume.name "config" }}{{ $_ := set $volume.configMap "name" $configuration }}{{ end }}
  {{- end }}
{{- else if eq $kind "ConfigMap" }}
  {{- $_ := set $document.metadata "name" $configuration }}
  {{- /* Pods need it until the next rollout is complete. These are for rollbacks and Argo CD; upgrades have earlier-configurations.yaml. */}}
  {{- $_ := set $document.metadata "annotations" (dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "PruneLast=true") }}
  {{- with $values.configuration }}{{ $_ := set $document.data "quartet.toml" . }}{{ end }}
  {{- $_ := set $document.data "quartet.toml" (print (get $document.data "quartet.toml") (include "quartet.listeners" $values)) }}
  {{- with $values.acl }}{{ $_ := set $document.data "access-list" . }}{{ end }}
{{- else if and $wanted (eq $kind "CronJob") }}
  {{- $pod := $document.spec.jobTemplate.spec.template.spec }}
  {{- $_ := include "quartet.pod" (list $document.spec.jobTemplate.spec.template $values) }}
  {{- with $backup.schedule }}{{ $_ := set $document.spec "schedule" . }}{{ end }}
  {{- with $backup.keep }}{{ $_ := set (first (first $pod.containers).env) "value" (toString .) }}{{ end }}
{{- else if eq $kind "PodMonitor" }}
  {{- with $values.metricsSecret }}{{ $_ := set (first $document.spec.podMetricsEndpoints).authorization.credentials "name" . }}{{ end }}
{{- else if eq $kind "PersistentVolumeClaim" }}
  {{- with $backup.size }}{{ $_ := set $document.spec.resources.requests "storage" . }}{{ end }}
  {{- with $backup.class }}{{ $_ := set $document.spec "storageClassName" . }}{{ end }}
{{- else if eq $id "Certificate/quartet-clients" }}
  {{- with $values.host }}{{ $_ := set $document.spec "dnsNames" (prepend (rest $document.spec.dnsNames) .) }}{{ end }}
{{- else if eq $id "Certificate/quartet-http" }}
  {{- $wanted = and $wanted $http.enabled (not $http.secret) }}
  {{- $_ := set $document.spec "dnsNames" (toJson $document.spec.dnsNames | replace ".mqtt" (print "." $.Release.Namespace) | fromJsonArray) }}
{{- else if eq $id "NetworkPolicy/quartet-http" }}
  {{- $wanted = $http.enabled }}
  {{- with $http.from }}{{ $_ := set (first $document.spec.ingress) "from" . }}{{ end }}
{{- else if and $http.enabled (eq $id "Service/quartet-http") }}
  {{- $_ := set $document.spec "ports" (append $document.spec.ports (dict "name" "https" "port" 443 "targetPort" "http" "appProtocol" "https")) }}
{{- else if eq $id "NetworkPolicy/quartet" }}
  {{- $scraper := (first (last $document.spec.ingress).from).namespaceSelector.matchLabels }}
  {{- with $values.monitoringNamespace }}{{ $_ := set $scraper "kubernetes.io/metadata.name" . }}{{ end }}
  {{- $_ := include "quartet.ingress" (list $document.spec $values) }}
{{- else if and $backup.alertAfterHours (eq $kind "PrometheusRule") }}
  {{- range (first $document.spec.groups).rules }}
    {{- if eq (get . "alert") "QuartetBackupOld" }}
      {{- $_ := set . "expr" (replace "36 * 3600" (print $backup.alertAfterHours " * 3600") .expr) }}
    {{- end }}
  {{- end }}
{{- else if eq $id "Service/quartet" }}
  {{- $_ := include "quartet.service" (list $document $values) }}
{{- end }}
{{- if $wanted }}
---
{{ toYaml $document }}
{{- end }}
{{- end }}
