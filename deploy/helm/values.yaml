# docs/operate/install.md has the first start, and docs/reference/kubernetes.md
# the rest. The objects have fixed names, so a namespace takes one release.

# A whole name, or some of the fields registry, repository, tag, digest and
# pullPolicy. The default is
#   image: baton:0.6.0
image:
imagePullSecrets: []

# These are for all pods.
serviceAccountName: ""
podLabels: {}
podAnnotations: {}
# The pods run as user and group 10001, without capabilities, on a read-only
# image. A field here replaces that default, and "" removes it. OpenShift needs
# { runAsUser: "", runAsGroup: "", fsGroup: "" }.
# With the defaults, all pods meet the `restricted` Pod Security Standard.
podSecurityContext: {}
securityContext: {}

# true: each Secret has a folder of `baton init`, with TLS, access control and
# encrypted disks. false: the cluster has none of them, as in deploy/kubernetes/.
folders: true

# A pod for `kubectl exec deploy/baton-admin -- baton ...`, with the admin's
# folder in the Secret baton-admin. Needs `folders`.
admin: true

nodes:
  # Each needs a machine of its own. A change adds or removes no member.
  replicas: 3
  # Without `folders`: the pods' node ids, in order.
  ids: [1, 2, 3]
  # Settings of batond, such as election-ms: 2000.
  settings: {}
  # Without `folders`: a Secret whose entry data.key encrypts data and backups.
  dataKeySecret: ""
  storage: 10Gi
  storageClass: ""
  # No limit of CPU: a throttled leader misses its heartbeats.
  # limits.memory is 4Gi, or the request or memory-mb if that is more; "": none.
  # A node refuses data that wouldn't fit into it. `helm upgrade` adds no limit
  # to nodes or relays that run without one.
  resources:
    requests: { cpu: 500m, memory: 1Gi }
  nodeSelector: {}
  tolerations: []
  # Replaces the rule that gives each node a machine of its own.
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  service: { annotations: {} }
  # These reach the ports for clients and HTTP.
  from:
    - podSelector: {}
    - namespaceSelector:
        matchLabels: { baton-client: "true" }

backups:
  enabled: true
  every: 1h
  keep: 24
  # An existing claim that all nodes share, at best of storage in another place.
  # Empty: each node gets a second volume.
  claim: ""
  storage: 50Gi
  storageClass: ""

relays:
  # 0: the cluster serves no browsers.
  replicas: 2
  # Settings of baton-relay.
  settings:
    # The sites whose pages may connect.
    origin: https://app.example
    # The number of addresses that the ingress appends to X-Forwarded-For. Set 2
    # on GKE: Google's balancer appends the client's address and its own.
    forwarded: 1
    # Keeps browsers out of the namespace for jobs and locks. A folder from
    # `baton init` 0.6.0 or later already sets it.
    # backend-namespaces: jobs
  # limits.memory is 2Gi, or the request if that is more; "": none.
  resources:
    requests: { cpu: 250m, memory: 256Mi }
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  service: { type: "", annotations: {} }
  # /readyz takes a relay out of the Service while it lacks the cluster or Redis.
  # Without a majority, pages then reach no relay at all.
  readinessPath: /healthz
  # These reach the relays' HTTP port: your ingress, backends and Prometheus.
  # Empty: all do.
  from:
    - podSelector: {}
    - namespaceSelector:
        matchLabels: { baton-client: "true" }

# Passes /ws and /baton/ to the relays.
ingress:
  enabled: false
  className: ""
  annotations: {}
  # Such as [app.example].
  hosts: []
  # Such as [{ hosts: [app.example], secretName: app-tls }].
  tls: []

# For the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
  interval: 15s
  # With `folders`: has ca.pem, http.token and relay-http.token.
  secret: baton-metrics

# Stops the nodes, and replaces their data by a snapshot.
restore:
  enabled: false
  # Each node's job waits for this file. The backups are in /var/backups/baton.
  file: /snapshot/baton.snap
  # For `batond restore`, such as ["--without=4,5"].
  extraArgs: []
