# Made by ./dev chart from deploy/helm (902fe874a8e5). Change your own copy:
# docs/reference/kubernetes.md has the steps.
# Without `from`, all pods reach the HTTP port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: baton-relay
  namespace: baton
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
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: baton-relay
  namespace: baton
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: baton-relay
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: baton-relay
  namespace: baton
data:
  baton-relay.conf: |
    endpoints =
      baton-0.nodes.baton.svc:7201
      baton-1.nodes.baton.svc:7201
      baton-2.nodes.baton.svc:7201
    keys = /etc/baton-secrets/keys.json
    listen = :7401
    mesh-listen = :7501
    mesh-secret-file = /etc/baton-secrets/mesh-secret
---
# Let your ingress pass only /ws and /baton/ to this, so that /metrics and /v1/
# stay private (docs/operate/relays.md).
apiVersion: v1
kind: Service
metadata:
  name: relay
  namespace: baton
  labels:
    app.kubernetes.io/name: baton-relay
spec:
  selector:
    app.kubernetes.io/name: baton-relay
  ports:
    - { name: http, port: 7401, targetPort: http }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: baton-relay
  namespace: baton
spec:
  replicas: 2
  # A relay that stops sends its clients to the others, so start the new one
  # first.
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels:
      app.kubernetes.io/name: baton-relay
  template:
    metadata:
      labels:
        app.kubernetes.io/name: baton-relay
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      # Covers preStop, drain-ms and the hand-over of the sessions.
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: baton-relay
      containers:
        - name: baton-relay
          image: baton:0.6.0
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          command: [baton-relay, --config, /etc/baton/baton-relay.conf]
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - name: BATON_RELAY_LABEL
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # With IPv6, `advertise` is "[$(POD_IP)]:7501".
            - name: BATON_RELAY_ADVERTISE
              value: "$(POD_IP):7501"
            - name: BATON_RELAY_FORWARDED
              value: "1"
            - name: BATON_RELAY_ORIGIN
              value: "https://app.example"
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
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          # The ingress must drop this pod before its clients reconnect.
          lifecycle:
            preStop:
              exec:
                command: [sleep, "5"]
          resources:
            limits:
              memory: 2048Mi
            requests:
              cpu: 250m
              memory: 256Mi
          volumeMounts:
            - { name: settings, mountPath: /etc/baton, readOnly: true }
            - { name: secrets, mountPath: /etc/baton-secrets, readOnly: true }
      volumes:
        - name: settings
          configMap: { name: baton-relay }
        - name: secrets
          secret: { secretName: baton-relay, defaultMode: 288 } # 0440
