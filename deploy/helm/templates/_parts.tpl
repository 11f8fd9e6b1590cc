{{/* `helm upgrade --reuse-values` ignores a newer values.yaml. So each value
that release 0.4.0 lacks may be missing, and has its default in the templates. */}}

{{/* Helm takes a key without a value for the removal of its default. That would
silently turn off TLS, backups or the relays. */}}
{{- define "baton.refuseEmptyKeys" }}
{{- $keys := list "folders" "admin" "nodes" "nodes.replicas" "nodes.storage" "backups" "backups.enabled" "relays" "relays.replicas" }}
{{- if (.Values.backups).enabled }}
{{- $keys = concat $keys (list "backups.every" "backups.keep") }}
{{- end }}
{{- range $keys }}
{{- $value := $.Values }}
{{- range splitList "." . }}
{{- $value = index $value . }}
{{- end }}
{{- if kindIs "invalid" $value }}
{{- fail (printf "The key %s has no value. Give it one, or remove the key from your values to get the default." .) }}
{{- end }}
{{- end }}
{{- end }}

{{/* A node's host name. Takes (list ROOT POD-NUMBER). */}}
{{- define "baton.host" -}}
baton-{{ index . 1 }}.nodes.{{ (first .).Release.Namespace }}.svc
{{- end }}

{{/* Settings as variables. Takes (list PREFIX OWN GIVEN). A given setting without
a value counts as missing. toJson keeps large numbers out of scientific notation. */}}
{{- define "baton.variables" }}
{{- $prefix := first . }}
{{- $settings := index . 1 }}
{{- range $name, $value := last . }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := set $settings $name $value }}
{{- end }}
{{- end }}
{{- range $name, $value := $settings }}
- name: {{ $prefix }}{{ $name | upper | replace "-" "_" }}
  value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
{{- end }}
{{- end }}

{{/* A variable with the nodes' addresses. Takes its name. */}}
{{- define "baton.endpoints" -}}
- name: {{ . }}
  valueFrom:
    configMapKeyRef: { name: baton, key: BATON_ENDPOINTS }
{{- end }}

{{/* More items for a list that is indented by 2. */}}
{{- define "baton.items" }}
{{- range . }}
  - {{ toJson . }}
{{- end }}
{{- end }}

{{/* Takes (list NAME LABELS ANNOTATIONS). */}}
{{- define "baton.metadata" -}}
labels:
  {{- merge (dict "app.kubernetes.io/name" (first .)) (index . 1) | toYaml | nindent 2 }}
{{- with last . }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* Takes (list ROOT VALUES-OF-ITS-KIND NAME). */}}
{{- define "baton.podMetadata" }}
{{- $labels := dict }}
{{- $annotations := dict }}
{{- range list (index . 1) (first .).Values }}
{{- $labels = merge $labels (.podLabels | default dict) }}
{{- $annotations = merge $annotations (.podAnnotations | default dict) }}
{{- end }}
{{- include "baton.metadata" (list (last .) $labels $annotations) }}
{{- end }}

{{/* A template's fields, replaced by given ones. Takes (list TEMPLATE FIELDS).
"" and null remove a field. */}}
{{- define "baton.overlay" }}
{{- $all := include (first .) . | fromYaml }}
{{- range $name, $value := last . }}
{{- if has (toJson $value) (list "null" `""`) }}
{{- $_ := unset $all $name }}
{{- else }}
{{- $_ := set $all $name $value }}
{{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{- define "baton.image" }}
repository: baton
tag: {{ quote .Chart.AppVersion }}
{{- end }}

{{- define "baton.podSecurity" }}
runAsNonRoot: true
runAsUser: 10001
runAsGroup: 10001
fsGroup: 10001
fsGroupChangePolicy: OnRootMismatch
seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "baton.security" }}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end }}

{{/* The fields of each pod. Takes (list ROOT VALUES-OF-ITS-KIND). */}}
{{- define "baton.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- include "baton.overlay" (list "baton.podSecurity" (first .).Values.podSecurityContext) | nindent 2 }}
{{- with (first .).Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with (last .).priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with (first .).Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with (last .).nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with (last .).tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "baton.container" -}}
{{- if and .Values.image (kindIs "string" .Values.image) -}}
image: {{ .Values.image }}
{{- else }}
{{- $image := merge (deepCopy (.Values.image | default dict)) (include "baton.image" . | fromYaml) -}}
image: {{ with $image.registry }}{{ . }}/{{ end }}{{ $image.repository }}:{{ toJson $image.tag | trimAll "\"" }}{{ with $image.digest }}@{{ . }}{{ end }}
{{- with $image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}
securityContext:
  {{- include "baton.overlay" (list "baton.security" .Values.securityContext) | nindent 2 }}
{{- end }}

{{/* Resources with a limit of memory. Takes (list VALUES-OF-ITS-KIND RUNNING MIB).
The default limit is MIB, but Kubernetes refuses one below the request. A RUNNING
workload without a limit gets none, because it may need more. */}}
{{- define "baton.resources" }}
{{- $all := deepCopy ((first .).resources | default dict) }}
{{- $limits := $all.limits | default dict }}
{{- with (index . 1).spec }}
{{- if not (or (hasKey $limits "memory") (dig "resources" "limits" "memory" "" (first .template.spec.containers))) }}
{{- $_ := set $limits "memory" "" }}
{{- end }}
{{- end }}
{{- if not (hasKey $limits "memory") }}
{{- $request := ($all.requests).memory | default 0 }}
{{- $unit := regexFind "[a-zA-Z]*$" (toString $request) }}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $bytes := mulf (toString $request | trimSuffix $unit) (get $units $unit) }}
{{- $_ := set $limits "memory" (gt $bytes (mulf (last .) 1048576) | ternary $request (printf "%dMi" (last .))) }}
{{- else if not $limits.memory }}
{{- $_ := unset $limits "memory" }}
{{- end }}
{{- toYaml (set $all "limits" $limits) }}
{{- end }}

{{/* A template of a claim. Takes (list NAME VALUES). */}}
{{- define "baton.claim" -}}
- metadata:
    name: {{ first . }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with (last .).storageClass }}
    storageClassName: {{ . }}
    {{- end }}
    resources:
      requests: { storage: {{ (last .).storage }} }
{{- end }}
