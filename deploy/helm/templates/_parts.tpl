{{/* A node's host name. Takes (list ROOT POD-NUMBER). */}}
{{- define "baton.host" -}}
baton-{{ index . 1 }}.nodes.{{ (first .).Release.Namespace }}.svc
{{- end }}

{{/* Settings as variables. Takes (list PREFIX SETTINGS). toJson keeps large
numbers out of scientific notation. */}}
{{- define "baton.variables" }}
{{- $prefix := first . }}
{{- range $name, $value := last . }}
- name: {{ $prefix }}{{ $name | upper | replace "-" "_" }}
  value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
{{- end }}
{{- end }}

{{/* The fields of each pod. Takes (list ROOT VALUES-OF-ITS-KIND). */}}
{{- define "baton.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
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
image: {{ .Values.image }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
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
