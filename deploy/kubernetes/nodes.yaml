# Made by ./dev chart from deploy/helm (00aa2694e71c). Change your own copy:
# docs/reference/kubernetes.md has the steps.
# Without TLS or identities, this is all that protects the ports for clients
# and HTTP. Label the namespaces of your programs and of Prometheus with
# baton-client=true.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: baton
  namespace: baton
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
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              baton-client: "true"
      ports:
        - port: client
        - port: http
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: baton
  namespace: baton
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: baton
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: baton
  namespace: baton
data:
  # Here, a change of the replicas restarts no pod.
  BATON_ENDPOINTS: baton-0.nodes.baton.svc:7201,baton-1.nodes.baton.svc:7201,baton-2.nodes.baton.svc:7201
  # A pod's `id` is the number in front of its name in `peers`.
  batond.conf: |
    cluster = baton
    peers =
      1=baton-0.nodes.baton.svc:7101
      2=baton-1.nodes.baton.svc:7101
      3=baton-2.nodes.baton.svc:7101
    clients =
      1=baton-0.nodes.baton.svc:7201
      2=baton-1.nodes.baton.svc:7201
      3=baton-2.nodes.baton.svc:7201
    http =
      1=baton-0.nodes.baton.svc:7301
      2=baton-1.nodes.baton.svc:7301
      3=baton-2.nodes.baton.svc:7301
    listen-peer = :7101
    listen-client = :7201
    listen-http = :7301
    data = /var/lib/baton/data
    admin = /var/lib/baton/admin.sock
    secret-file = /etc/baton-secrets/secret
    # Pods with empty volumes must not found a new cluster. For the first start,
    # the ConfigMap baton-first-start overrides this.
    join = 1
---
apiVersion: v1
kind: Service
metadata:
  name: nodes
  namespace: baton
  labels:
    app.kubernetes.io/name: baton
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
  namespace: baton
spec:
  serviceName: nodes
  replicas: 3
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
      labels:
        app.kubernetes.io/name: baton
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
          image: baton:0.6.0
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          command:
            - sh
            - -ec
            - |
              id=`grep -om1 "[0-9]*=$POD_NAME\." "$BATON_CONFIG" | cut -d= -f1`
              exec batond --id "${id:?add this pod to peers in the ConfigMap baton}"
          envFrom:
            - configMapRef: { name: baton-first-start, optional: true }
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: BATON_CONFIG, value: /etc/baton/batond.conf }
            # For kubectl exec.
            - name: BATON_ENDPOINTS
              valueFrom:
                configMapKeyRef: { name: baton, key: BATON_ENDPOINTS }
          resources:
            limits:
              memory: 4096Mi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - { name: data, mountPath: /var/lib/baton }
            - { name: settings, mountPath: /etc/baton, readOnly: true }
            - { name: secrets, mountPath: /etc/baton-secrets, readOnly: true }
          ports:
            - { name: peer, containerPort: 7101 }
            - { name: client, containerPort: 7201 }
            - { name: http, containerPort: 7301 }
          # The port opens after the data are loaded. That may take an hour.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 1800
          # Not /readyz: a restart doesn't bring a majority back.
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: baton
      volumes:
        - name: settings
          configMap: { name: baton }
        - name: secrets
          secret: { secretName: baton, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
