{{- /*
Prints the template of a pod that runs once, made from that of the backups. It takes the root, a name, and the one volume to keep.
Its command does nothing. Its label is not that of the nodes, so neither their services nor their disruption budget select it.
*/ -}}
{{- define "quartet.job" }}
  {{- $root := first . }}{{ $name := index . 1 }}{{ $kept := last . }}
  {{- $template := (include "quartet.manifest" (list $root "CronJob" "quartet-backup") | fromYaml).spec.jobTemplate.spec.template }}
  {{- $_ := include "quartet.pod" (list $template $root.Values) }}
  {{- $_ := set $template.metadata.labels "app.kubernetes.io/name" (print "quartet-" $name) }}
  {{- $pod := $template.spec }}{{ $container := omit (first $pod.containers) "env" "workingDir" }}
  {{- $volumes := list }}{{ $mounts := list }}
  {{- range $pod.volumes }}{{ if eq .name $kept }}{{ $volumes = list . }}{{ end }}{{ end }}
  {{- range $container.volumeMounts }}{{ if eq .name $kept }}{{ $mounts = list . }}{{ end }}{{ end }}
  {{- $_ := set $container "name" $name }}
  {{- $_ := set $container "command" (list "quartet" "--version") }}
  {{- $_ := set $container "volumeMounts" $mounts }}
  {{- /* A tenant's quota may demand a limit. */}}
  {{- $_ := set $container.resources "limits" (dict "memory" "1Gi") }}
  {{- $_ := set $container "terminationMessagePolicy" "FallbackToLogsOnError" }}
  {{- $_ := set $pod "containers" (list $container) }}
  {{- $_ := set $pod "volumes" $volumes }}
  {{- $_ := set $pod "restartPolicy" "Never" }}
  {{- toYaml $template }}
{{- end }}

{{- /* Prints something if apply.file declares an ACL. It takes the values. */ -}}
{{- define "quartet.appliesAcl" }}
  {{- regexFind `(?m)^[^\w\n]*acl(_file)?["']?[ \t]*=` (regexReplaceAll `(?m)^\s*#.*` ((.apply).file | default "") "") }}
{{- end }}
