{{- include "baton.refuseEmptyKeys" . }}
{{- $ingress := .Values.ingress | default dict }}
{{- if $ingress.enabled }}
{{- if not (and .Values.relays.replicas $ingress.hosts) }}
{{- fail "ingress.enabled needs ingress.hosts, and relays.replicas above 0" }}
{{- end -}}
# /metrics and /v1/ stay private.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: baton-relay
  namespace: {{ .Release.Namespace }}
  {{- include "baton.metadata" (list "baton-relay" dict $ingress.annotations) | nindent 2 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tls }}
  tls: {{ toJson . }}
  {{- end }}
  rules:
    {{- range $ingress.hosts }}
    - host: {{ quote . }}
      http:
        paths:
          {{- range $path, $type := dict "/ws" "Exact" "/baton/" "Prefix" }}
          - path: {{ $path }}
            pathType: {{ $type }}
            backend:
              service: { name: relay, port: { name: http } }
          {{- end }}
    {{- end }}
{{- end }}
