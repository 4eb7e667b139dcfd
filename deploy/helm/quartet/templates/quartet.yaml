{{- /* The manifests are those of kustomize (manifests.yaml); here the values are laid over them. */ -}}
{{- $values := .Values -}}
{{- /* With --reuse-values, those of a newer chart are missing. */ -}}
{{- $backup := $values.backup | default dict -}}
{{- if and $values.certManager $values.ownAuthority }}
  {{- fail "certManager and ownAuthority are both true, and certificates come from one of them: set the other to false" }}
{{- end }}
{{- $ownAuthority := .Files.Get "own-authority.yaml" | fromYamlArray }}
{{- range $text := .Files.Get "manifests.yaml" | splitList "\n---\n" }}
{{- $document := fromYaml $text }}
{{- $kind := $document.kind }}
{{- $wanted := true }}
{{- if hasPrefix "cert-manager.io/" $document.apiVersion }}{{ $wanted = $values.certManager }}{{ end }}
{{- if hasPrefix "monitoring.coreos.com/" $document.apiVersion }}{{ $wanted = $values.monitoring }}{{ end }}
{{- if eq $kind "PriorityClass" }}{{ $wanted = $values.priorityClass }}{{ end }}
{{- if eq $document.metadata.name "quartet-backup" }}{{ $wanted = $backup.enabled }}{{ end }}
{{- if eq $kind "StatefulSet" }}
  {{- $_ := set $document.spec "replicas" (int $values.replicas) }}
  {{- $container := first $document.spec.template.spec.containers }}
  {{- $_ := include "quartet.pod" (list $document.spec.template.spec $values) }}
  {{- with $values.resources }}{{ $_ := set $container "resources" . }}{{ end }}
  {{- if $values.ownAuthority }}{{ $_ := set $container "env" (concat $container.env $ownAuthority) }}{{ end }}
  {{- $_ := include "quartet.node" (list $document.spec.template $values) }}
  {{- $claim := first $document.spec.volumeClaimTemplates }}
  {{- $_ := set $claim.spec.resources.requests "storage" $values.storage.size }}
  {{- with $values.storage.class }}{{ $_ := set $claim.spec "storageClassName" . }}{{ end }}
  {{- if or $values.configuration $values.acl }}
    {{- range $volume := $document.spec.template.spec.volumes }}
      {{- if eq $volume.name "config" }}{{ $_ := set $volume.configMap "name" (include "quartet.configuration" $values) }}{{ end }}
    {{- end }}
  {{- end }}
{{- else if eq $kind "ConfigMap" }}
  {{- if or $values.configuration $values.acl }}
    {{- $_ := set $document.metadata "name" (include "quartet.configuration" $values) }}
    {{- with $values.configuration }}{{ $_ := set $document.data "quartet.toml" . }}{{ end }}
    {{- with $values.acl }}{{ $_ := set $document.data "access-list" . }}{{ end }}
  {{- end }}
{{- else if and $wanted (eq $kind "CronJob") }}
  {{- $pod := $document.spec.jobTemplate.spec.template.spec }}
  {{- $_ := include "quartet.pod" (list $pod $values) }}
  {{- with $backup.schedule }}{{ $_ := set $document.spec "schedule" . }}{{ end }}
  {{- with $backup.keep }}{{ $_ := set (first (first $pod.containers).env) "value" (toString .) }}{{ end }}
{{- else if eq $kind "PersistentVolumeClaim" }}
  {{- with $backup.size }}{{ $_ := set $document.spec.resources.requests "storage" . }}{{ end }}
  {{- with $backup.class }}{{ $_ := set $document.spec "storageClassName" . }}{{ end }}
{{- else if and (eq $kind "Certificate") (eq $document.metadata.name "quartet-clients") }}
  {{- with $values.host }}{{ $_ := set $document.spec "dnsNames" (prepend (rest $document.spec.dnsNames) .) }}{{ end }}
{{- else if and (eq $kind "Service") (eq $document.metadata.name "quartet") }}
  {{- $_ := set $document.spec "type" $values.service.type }}
  {{- if eq $values.service.type "ClusterIP" }}{{ $_ := unset $document.spec "externalTrafficPolicy" }}{{ end }}
  {{- with $values.service.annotations }}{{ $_ := set $document.metadata "annotations" . }}{{ end }}
{{- end }}
{{- if $wanted }}
---
{{ toYaml $document }}
{{- end }}
{{- end }}
{{- /* Named by what it holds, so that another configuration goes from pod to pod. */ -}}
{{- define "quartet.configuration" }}quartet-{{ print .configuration (.acl | default "") | sha256sum | trunc 10 }}{{ end }}
