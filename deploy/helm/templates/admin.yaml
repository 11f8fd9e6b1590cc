{{- if and .Values.folders .Values.admin -}}
# The nodes' names resolve only inside Kubernetes, so `baton` runs there.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: baton-admin
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: baton-admin
  template:
    metadata:
      {{- include "baton.podMetadata" (list . dict "baton-admin") | nindent 6 }}
    spec:
      {{- include "baton.pod" (list . dict) | nindent 6 }}
      # As the first process, sleep ignores SIGTERM.
      terminationGracePeriodSeconds: 1
      containers:
        - name: baton
          {{- include "baton.container" . | nindent 10 }}
          command: [sleep, 3650d]
          env:
            - { name: BATON_CONTEXT, value: /etc/baton }
            {{- include "baton.endpoints" "BATON_ENDPOINTS" | nindent 12 }}
          resources:
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 4Gi }
          volumeMounts:
            - { name: secrets, mountPath: /etc/baton, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: baton-admin, defaultMode: 288 } # 0440
{{- end }}
