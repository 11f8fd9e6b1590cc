{{/* The parts that a node shares with the job that restores it. None depends on
nodes.replicas, so that more replicas restart no node. Hence each pod has a
volume for each of the 16 members that a cluster can have. */}}

{{/* Takes (list ROOT NAME). NAME is the node's pod; "": this one. The result
ends with the list of mounts. */}}
{{- define "baton.nodeContainer" }}
{{- $name := last . }}
{{- with first . }}
{{- $nodes := .Values.nodes }}
{{- $backups := .Values.backups }}
{{- $folders := .Values.folders -}}
envFrom:
  {{- if $folders }}
  - configMapRef: { name: baton }
  {{- end }}
  - configMapRef: { name: baton-first-start, optional: true }
env:
  - name: POD_NAME
    {{- if $name }}
    value: {{ $name }}
    {{- else }}
    valueFrom:
      fieldRef: { fieldPath: metadata.name }
    {{- end }}
  {{- if $folders }}
  - { name: BATON_CONFIG, value: "/etc/baton/$(POD_NAME)/batond.conf" }
  {{- else }}
  - { name: BATON_CONFIG, value: /etc/baton/batond.conf }
  # For kubectl exec.
  {{- include "baton.endpoints" "BATON_ENDPOINTS" | nindent 2 }}
  {{- end }}
  {{- $own := dict }}
  {{- if $backups.enabled }}
  {{- $own = dict "backup-dir" "/var/backups/baton" "backup-every" $backups.every "backup-keep" $backups.keep }}
  {{- else if $folders }}
  {{- /* The folder's own place for backups is read-only here. */}}
  {{- $own = dict "backup-dir" "" }}
  {{- end }}
  {{- if $nodes.dataKeySecret }}
  {{- $own = set $own "data-key-file" "/etc/baton-key/data.key" }}
  {{- end }}
  {{- with include "baton.variables" (list "BATON_" $own $nodes.settings) | trim }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- include "baton.items" $nodes.extraEnv }}
resources:
  {{- include "baton.resources" (list $nodes (lookup "apps/v1" "StatefulSet" .Release.Namespace "baton") (max 4096 (get ($nodes.settings | default dict) "memory-mb"))) | nindent 2 }}
volumeMounts:
  - { name: data, mountPath: /var/lib/baton }
  {{- if $folders }}
  # All pods have one template. A subPath would hide the others'
  # folders, but never get a renewed certificate.
  {{- range until 16 }}
  - { name: baton-{{ . }}, mountPath: /etc/baton/baton-{{ . }}, readOnly: true }
  {{- end }}
  {{- else }}
  - { name: settings, mountPath: /etc/baton, readOnly: true }
  - { name: secrets, mountPath: /etc/baton-secrets, readOnly: true }
  {{- end }}
  {{- if $nodes.dataKeySecret }}
  - { name: key, mountPath: /etc/baton-key, readOnly: true }
  {{- end }}
  {{- if $backups.enabled }}
  - { name: backups, mountPath: /var/backups/baton }
  {{- end }}
  {{- include "baton.items" $nodes.extraVolumeMounts }}
{{- end }}
{{- end }}

{{/* The result ends with the list of volumes. */}}
{{- define "baton.nodePod" }}
{{- $nodes := .Values.nodes }}
{{- $backups := .Values.backups }}
{{- $folders := .Values.folders -}}
{{- if $nodes.affinity -}}
affinity: {{ toJson $nodes.affinity }}
{{- else -}}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: baton
{{- end }}
volumes:
  {{- if $folders }}
  {{- range until 16 }}
  - name: baton-{{ . }}
    secret: { secretName: baton-{{ . }}, optional: true, defaultMode: 288 } # 0440
  {{- end }}
  {{- else }}
  - name: settings
    configMap: { name: baton }
  - name: secrets
    secret: { secretName: baton, defaultMode: 288 } # 0440
  {{- end }}
  {{- with $nodes.dataKeySecret }}
  - name: key
    secret: { secretName: {{ . }}, defaultMode: 288 }
  {{- end }}
  {{- if and $backups.enabled $backups.claim }}
  - name: backups
    persistentVolumeClaim: { claimName: {{ $backups.claim }} }
  {{- end }}
  {{- include "baton.items" $nodes.extraVolumes }}
{{- end }}
