{{- include "baton.refuseEmptyKeys" . }}
{{- $relays := .Values.relays }}
{{- $folders := .Values.folders }}
{{- if $relays.replicas }}
{{- if not $folders -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: baton-relay
  namespace: {{ .Release.Namespace }}
data:
  baton-relay.conf: |
    endpoints =
      {{- range until (int .Values.nodes.replicas) }}
      {{ include "baton.host" (list $ .) }}:7201
      {{- end }}
    keys = /etc/baton-secrets/keys.json
    listen = :7401
    mesh-listen = :7501
    mesh-secret-file = /etc/baton-secrets/mesh-secret
{{- end }}
---
# Let your ingress pass only /ws and /baton/ to this, so that /metrics and /v1/
# stay private (docs/operate/relays.md).
apiVersion: v1
kind: Service
metadata:
  name: relay
  namespace: {{ .Release.Namespace }}
  {{- include "baton.metadata" (list "baton-relay" dict ($relays.service).annotations) | nindent 2 }}
spec:
  {{- with ($relays.service).type }}
  type: {{ . }}
  {{- end }}
  selector:
    app.kubernetes.io/name: baton-relay
  ports:
    - { name: http, port: 7401, targetPort: http }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: baton-relay
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ $relays.replicas }}
  # A relay that stops sends its clients to the others, so start the new one
  # first.
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels:
      app.kubernetes.io/name: baton-relay
  template:
    metadata:
      {{- include "baton.podMetadata" (list . $relays "baton-relay") | nindent 6 }}
    spec:
      {{- include "baton.pod" (list . $relays) | nindent 6 }}
      # Covers preStop, drain-ms and the hand-over of the sessions.
      terminationGracePeriodSeconds: 30
      {{- with $relays.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: baton-relay
      containers:
        - name: baton-relay
          {{- include "baton.container" . | nindent 10 }}
          command: [baton-relay, --config, /etc/baton/baton-relay.conf]
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - name: BATON_RELAY_LABEL
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            {{- if and $folders (not ($relays.settings).endpoints) }}
            # The folder may be older than some nodes.
            {{- include "baton.endpoints" "BATON_RELAY_ENDPOINTS" | nindent 12 }}
            {{- end }}
            # With IPv6, `advertise` is "[$(POD_IP)]:7501".
            {{- $own := dict "advertise" "$(POD_IP):7501" }}
            {{- if $folders }}
            {{- $own = merge $own (dict "listen" ":7401" "mesh-listen" ":7501") }}
            {{- end }}
            {{- include "baton.variables" (list "BATON_RELAY_" $own $relays.settings) | trim | nindent 12 }}
            {{- range $relays.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: http, containerPort: 7401 }
            - { name: mesh, containerPort: 7501 }
          # A new relay replaces an old one only after the cluster has answered it.
          startupProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
          # Without a majority, /readyz fails on all relays, although they still
          # serve the last known state and direct messages.
          readinessProbe:
            httpGet: { path: {{ $relays.readinessPath | default "/healthz" }}, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          # The ingress must drop this pod before its clients reconnect.
          lifecycle:
            preStop:
              exec:
                command: [sleep, "5"]
          resources:
            {{- include "baton.resources" (list $relays (lookup "apps/v1" "Deployment" .Release.Namespace "baton-relay") 2048) | nindent 12 }}
          volumeMounts:
            {{- if $folders }}
            - { name: secrets, mountPath: /etc/baton, readOnly: true }
            {{- else }}
            - { name: settings, mountPath: /etc/baton, readOnly: true }
            - { name: secrets, mountPath: /etc/baton-secrets, readOnly: true }
            {{- end }}
            {{- range $relays.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- if not $folders }}
        - name: settings
          configMap: { name: baton-relay }
        {{- end }}
        - name: secrets
          secret: { secretName: baton-relay, defaultMode: 288 } # 0440
        {{- range $relays.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: baton-relay
  namespace: {{ .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: baton-relay
---
# Without `from`, all pods reach the HTTP port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: baton-relay
  namespace: {{ .Release.Namespace }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: baton-relay
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: baton-relay
      ports:
        - port: mesh
    - ports:
        - port: http
      {{- with $relays.from }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
