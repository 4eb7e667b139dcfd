{{- /* These change the dictionaries that they are given, and print nothing that is used. */ -}}

{{- /* Adds a volume. It takes the spec of a pod, the path, and the volume. */ -}}
{{- define "quartet.mount" }}
  {{- $pod := first . }}{{ $volume := last . }}{{ $container := first $pod.containers }}
  {{- $_ := set $pod "volumes" (append $pod.volumes $volume) }}
  {{- $_ := set $container "volumeMounts" (append $container.volumeMounts (dict "name" $volume.name "mountPath" (index . 1) "readOnly" true)) }}
{{- end }}

{{- /* What the nodes and the jobs share. It takes the template of a pod, and the values. */ -}}
{{- define "quartet.pod" }}
  {{- $template := first . }}{{ $values := last . }}{{ $pod := $template.spec }}{{ $container := first $pod.containers }}
  {{- $image := $values.image | default dict }}
  {{- if kindIs "string" $image }}{{ $_ := set $container "image" $image }}
  {{- else }}
    {{- $registry := $image.registry }}{{ $repository := $image.repository | default "quartet" }}
    {{- if not (or $registry (regexMatch "^(localhost|[^/]*[.:][^/]*)/" $repository)) }}{{ $registry = ($values.global).imageRegistry }}{{ end }}
    {{- $tagged := printf "%s:%v" (list $registry $repository | compact | join "/") ($image.tag | default (splitList ":" $container.image | last)) }}
    {{- $_ := set $container "image" (list $tagged $image.digest | compact | join "@") }}
    {{- with $image.pullPolicy }}{{ $_ := set $container "imagePullPolicy" . }}{{ end }}
  {{- end }}
  {{- with $values.podLabels }}{{ $_ := merge $template.metadata.labels . }}{{ end }}
  {{- /* The jobs refuse the sidecar of a service mesh, unless podLabels or podAnnotations ask for one. */}}
  {{- range $kind, $given := dict "labels" $values.podLabels "annotations" $values.podAnnotations }}
    {{- range $key, $value := pick ($given | default dict) "sidecar.istio.io/inject" "linkerd.io/inject" }}
      {{- with get $template.metadata $kind }}{{ $_ := set . $key $value }}{{ end }}
    {{- end }}
  {{- end }}
  {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "serviceAccountName" }}
    {{- with get $values $key }}{{ $_ := set $pod $key . }}{{ end }}
  {{- end }}
  {{- if $values.assignedIds }}{{ $_ := set $pod "securityContext" (omit $pod.securityContext "runAsUser" "runAsGroup" "fsGroup") }}{{ end }}
  {{- range $key, $value := $values.podSecurityContext }}{{ $_ := set $pod.securityContext $key $value }}{{ end }}
  {{- range $key, $value := $values.securityContext }}{{ $_ := set $container.securityContext $key $value }}{{ end }}
{{- end }}

{{- /* What only the nodes have. It takes the template of their pods, and the values. */ -}}
{{- define "quartet.node" }}
  {{- $template := first . }}{{ $values := last . }}{{ $pod := $template.spec }}{{ $container := first $pod.containers }}
  {{- $env := $container.env }}
  {{- if and (eq (int $values.replicas) 1) (not $values.configuration) }}
    {{- $env = append $env (dict "name" "QUARTET__CLUSTER__SEEDS" "value" "quartet-0=quartet-0.quartet-headless:2883") }}
  {{- end }}
  {{- /* Only a new cluster takes its settings from the nodes. */}}
  {{- if $values.strict }}{{ $env = append $env (dict "name" "QUARTET__SETTINGS__STRICT" "value" "true") }}{{ end }}
  {{- if include "quartet.appliesAcl" $values }}{{ $env = append $env (dict "name" "QUARTET__SETTINGS__WAIT_FOR_FIRST_ACL" "value" "true") }}{{ end }}
  {{- if $values.acl }}{{ $env = append $env (dict "name" "QUARTET__ACCESS__FILE" "value" "/etc/quartet/config/access-list") }}{{ end }}
  {{- if $values.siteFromZone }}
    {{- $zone := dict "fieldRef" (dict "fieldPath" "metadata.labels['topology.kubernetes.io/zone']") }}
    {{- $env = append $env (dict "name" "QUARTET__NODE__SITE" "valueFrom" $zone) }}
  {{- end }}
  {{- with $values.linkSecrets }}
    {{- $env = append $env (dict "name" "QUARTET__LINKS__SECRETS" "value" "/etc/quartet/links") }}
    {{- $_ := include "quartet.mount" (list $pod "/etc/quartet/links" (dict "name" "links" "secret" (dict "secretName" . "defaultMode" 288))) }}
  {{- end }}
  {{- if ($values.http).enabled }}
    {{- $env = append $env (dict "name" "QUARTET__HTTP__CERTIFICATE" "value" "/etc/quartet/http/tls.crt") }}
    {{- $env = append $env (dict "name" "QUARTET__HTTP__KEY" "value" "/etc/quartet/http/tls.key") }}
    {{- $env = append $env (dict "name" "QUARTET__HTTP__API__FROM" "value" "anywhere") }}
    {{- $secret := dict "secretName" ($values.http.secret | default "quartet-http") "defaultMode" 288 }}
    {{- $_ := include "quartet.mount" (list $pod "/etc/quartet/http" (dict "name" "http-certificate" "secret" $secret)) }}
  {{- end }}
  {{- if or $values.monitoring $values.metricsSecret }}
    {{- $env = append $env (dict "name" "QUARTET__HTTP__METRICS_TOKEN" "value" "/etc/quartet/metrics/token") }}
    {{- $secret := dict "secretName" ($values.metricsSecret | default "quartet-metrics") "defaultMode" 288 }}
    {{- $_ := include "quartet.mount" (list $pod "/etc/quartet/metrics" (dict "name" "metrics-token" "secret" $secret)) }}
  {{- end }}
  {{- /* Helm 4 refuses a name that comes twice, so a variable of extraEnv replaces the chart's own. */}}
  {{- range $extra := $values.extraEnv }}
    {{- range $own := $env }}{{ if eq $own.name $extra.name }}{{ $env = without $env $own }}{{ end }}{{ end }}
  {{- end }}
  {{- $_ := set $container "env" (concat $env ($values.extraEnv | default list)) }}
  {{- $_ := set $container "volumeMounts" (concat $container.volumeMounts ($values.extraVolumeMounts | default list)) }}
  {{- $_ := set $pod "volumes" (concat $pod.volumes ($values.extraVolumes | default list)) }}
  {{- with $values.extraEnvFrom }}{{ $_ := set $container "envFrom" . }}{{ end }}
  {{- if $values.serviceAccountName }}{{ $_ := set $pod "automountServiceAccountToken" true }}{{ end }}
  {{- range $key, $value := $values.affinity }}{{ $_ := set $pod.affinity $key $value }}{{ end }}
  {{- with $values.podAnnotations }}{{ $_ := set $template.metadata "annotations" . }}{{ end }}
  {{- with $values.resources }}
    {{- /* Nothing else is merged: a default could be above the user's limit, or below the user's request. */}}
    {{- $resources := deepCopy . }}
    {{- if not (or (.requests).memory (.limits).memory) }}
      {{- range $key, $default := $container.resources }}
        {{- $_ := set $resources $key (set (get $resources $key | default dict) "memory" $default.memory) }}
      {{- end }}
    {{- end }}
    {{- $_ := set $container "resources" $resources }}
  {{- end }}
{{- end }}
