{{- /* These change the dictionaries that they are given, and print nothing that is used. */ -}}

{{- /* What the nodes and the job for backups share. It takes the spec of a pod, and the values. */ -}}
{{- define "quartet.pod" }}
  {{- $pod := first . }}{{ $values := last . }}{{ $container := first $pod.containers }}
  {{- with $values.image }}
    {{- if kindIs "string" . }}{{ $_ := set $container "image" . }}
    {{- else }}
      {{- $name := list .registry (.repository | default "quartet") | compact | join "/" }}
      {{- $tagged := printf "%s:%v" $name (.tag | default (splitList ":" $container.image | last)) }}
      {{- $_ := set $container "image" (list $tagged .digest | compact | join "@") }}
      {{- with .pullPolicy }}{{ $_ := set $container "imagePullPolicy" . }}{{ end }}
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
  {{- $env := $container.env }}{{ $mounts := $container.volumeMounts }}{{ $volumes := $pod.volumes }}
  {{- if and (eq (int $values.replicas) 1) (not $values.configuration) }}
    {{- $env = append $env (dict "name" "QUARTET__CLUSTER__SEEDS" "value" "quartet-0=quartet-0.quartet-headless:2883") }}
  {{- end }}
  {{- if $values.acl }}{{ $env = append $env (dict "name" "QUARTET__ACCESS__FILE" "value" "/etc/quartet/config/access-list") }}{{ end }}
  {{- if $values.siteFromZone }}
    {{- $zone := dict "fieldRef" (dict "fieldPath" "metadata.labels['topology.kubernetes.io/zone']") }}
    {{- $env = append $env (dict "name" "QUARTET__NODE__SITE" "valueFrom" $zone) }}
  {{- end }}
  {{- with $values.linkSecrets }}
    {{- $env = append $env (dict "name" "QUARTET__LINKS__SECRETS" "value" "/etc/quartet/links") }}
    {{- $mounts = append $mounts (dict "name" "links" "mountPath" "/etc/quartet/links" "readOnly" true) }}
    {{- $volumes = append $volumes (dict "name" "links" "secret" (dict "secretName" . "defaultMode" 288)) }}
  {{- end }}
  {{- $_ := set $container "env" (concat $env ($values.extraEnv | default list)) }}
  {{- $_ := set $container "volumeMounts" (concat $mounts ($values.extraVolumeMounts | default list)) }}
  {{- $_ := set $pod "volumes" (concat $volumes ($values.extraVolumes | default list)) }}
  {{- with $values.extraEnvFrom }}{{ $_ := set $container "envFrom" . }}{{ end }}
  {{- if $values.serviceAccountName }}{{ $_ := set $pod "automountServiceAccountToken" true }}{{ end }}
  {{- range $key, $value := $values.affinity }}{{ $_ := set $pod.affinity $key $value }}{{ end }}
  {{- with $values.podAnnotations }}{{ $_ := set $template.metadata "annotations" . }}{{ end }}
  {{- with $values.podLabels }}{{ $_ := merge $template.metadata.labels . }}{{ end }}
{{- end }}
