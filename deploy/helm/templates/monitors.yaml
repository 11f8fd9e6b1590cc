{{- include "baton.refuseEmptyKeys" . }}
{{- $monitor := .Values.serviceMonitor | default dict }}
{{- $secret := $monitor.secret | default "baton-metrics" | quote }}
{{- range $job := list "baton" "baton-relay" }}
{{- $ofNodes := eq $job "baton" }}
{{- if and $monitor.enabled (or $ofNodes $.Values.relays.replicas) }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $job }}
  namespace: {{ $.Release.Namespace }}
  {{- include "baton.metadata" (list $job ($monitor.labels | default dict) dict) | nindent 2 }}
spec:
  # The alerts and the board need this job's name, and the label baton_cluster.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ $job }}
  endpoints:
    - port: http
      interval: {{ $monitor.interval | default "15s" }}
      relabelings:
        - { targetLabel: baton_cluster, replacement: {{ quote $.Release.Namespace }} }
      {{- if $ofNodes }}
        # A node's certificate has its name, not its address.
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: __address__
          replacement: ${1}.nodes.{{ $.Release.Namespace }}.svc:7301
      params: { deprecated: ["0"] }
      {{- end }}
      {{- if $.Values.folders }}
      authorization:
        credentials: { name: {{ $secret }}, key: {{ ternary "http.token" "relay-http.token" $ofNodes }} }
      {{- if $ofNodes }}
      scheme: https
      tlsConfig:
        ca:
          secret: { name: {{ $secret }}, key: ca.pem }
      {{- end }}
      {{- end }}
{{- end }}
{{- end }}
