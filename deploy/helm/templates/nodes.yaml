{{- include "baton.refuseEmptyKeys" . }}
{{- $nodes := .Values.nodes }}
{{- $backups := .Values.backups }}
{{- $folders := .Values.folders }}
{{- $pods := until (int $nodes.replicas) }}
{{- $scheme := ternary ", scheme: HTTPS" "" $folders }}
{{- if and (not $folders) (ne (len $pods) (len $nodes.ids)) }}
{{- fail "nodes.ids needs one id for each of nodes.replicas" }}
{{- end }}
{{- if and $folders $nodes.dataKeySecret }}
{{- fail "nodes.dataKeySecret needs folders=false: the folders have their own data.key, and another key can't read their data" }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: baton
  namespace: {{ .Release.Namespace }}
data:
  # Here, a change of the replicas restarts no pod.
  BATON_ENDPOINTS: {{ range $pods }}{{ if . }},{{ end }}{{ include "baton.host" (list $ .) }}:7201{{ end }}
  {{- if $folders }}
  # Pods with empty volumes must not found a new cluster. For the first start,
  # the ConfigMap baton-first-start overrides this.
  BATON_JOIN: "1"
  # The folders are read-only here.
  BATON_JOINED_FILE: ""
  BATON_DATA: /var/lib/baton/data
  BATON_ADMIN: /var/lib/baton/admin.sock
  {{- else }}
  # A pod's `id` is the number in front of its name in `peers`.
  batond.conf: |
    cluster = baton
    {{- range $list := list (list "peers" 7101) (list "clients" 7201) (list "http" 7301) }}
    {{ first $list }} =
      {{- range $pods }}
      {{ index $nodes.ids . }}={{ include "baton.host" (list $ .) }}:{{ last $list }}
      {{- end }}
    {{- end }}
    listen-peer = :7101
    listen-client = :7201
    listen-http = :7301
    data = /var/lib/baton/data
    admin = /var/lib/baton/admin.sock
    secret-file = /etc/baton-secrets/secret
    # Pods with empty volumes must not found a new cluster. For the first start,
    # the ConfigMap baton-first-start overrides this.
    join = 1
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: nodes
  namespace: {{ .Release.Namespace }}
  {{- include "baton.metadata" (list "baton" dict ($nodes.service).annotations) | nindent 2 }}
spec:
  clusterIP: None
  # Nodes become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: baton
  ports:
    - { name: peer, port: 7101 }
    - { name: client, port: 7201 }
    - { name: http, port: 7301 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: baton
  namespace: {{ .Release.Namespace }}
spec:
  serviceName: nodes
  replicas: {{ if (.Values.restore).enabled }}0{{ else }}{{ $nodes.replicas }}{{ end }}
  # The first start needs all nodes, and later ones a majority. With
  # OrderedReady, the first pod would wait forever.
  podManagementPolicy: Parallel
  # Time for a restarted node to catch up before the next one stops.
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: baton
  template:
    metadata:
      {{- include "baton.podMetadata" (list . $nodes "baton") | nindent 6 }}
    spec:
      {{- include "baton.pod" (list . $nodes) | nindent 6 }}
      terminationGracePeriodSeconds: 15
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: baton
      containers:
        - name: batond
          {{- include "baton.container" . | nindent 10 }}
          {{- if $folders }}
          command: [batond]
          {{- else }}
          command:
            - sh
            - -ec
            - |
              id=`grep -om1 "[0-9]*=$POD_NAME\." "$BATON_CONFIG" | cut -d= -f1`
              exec batond --id "${id:?add this pod to peers in the ConfigMap baton}"
          {{- end }}
          {{- include "baton.nodeContainer" (list . "") | nindent 10 }}
          ports:
            - { name: peer, containerPort: 7101 }
            - { name: client, containerPort: 7201 }
            - { name: http, containerPort: 7301 }
          # The port opens after the data are loaded. That may take an hour.
          startupProbe:
            httpGet: { path: /healthz, port: http{{ $scheme }} }
            periodSeconds: 2
            failureThreshold: 1800
          # Not /readyz: a restart doesn't bring a majority back.
          livenessProbe:
            httpGet: { path: /healthz, port: http{{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http{{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
      {{- include "baton.nodePod" . | nindent 6 }}
  volumeClaimTemplates:
    {{- include "baton.claim" (list "data" $nodes) | nindent 4 }}
    {{- if and $backups.enabled (not $backups.claim) }}
    {{- include "baton.claim" (list "backups" $backups) | nindent 4 }}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: baton
  namespace: {{ .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: baton
---
# Without TLS or identities, this is all that protects the ports for clients
# and HTTP. Label the namespaces of your programs and of Prometheus with
# baton-client=true.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: baton
  namespace: {{ .Release.Namespace }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: baton
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: baton
      ports:
        - port: peer
    - from:
        - podSelector:
            matchExpressions:
              - key: app.kubernetes.io/name
                operator: In
                values: [baton, baton-relay, baton-admin]
        {{- with $nodes.from }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - port: client
        - port: http
