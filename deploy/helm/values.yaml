# docs/operate/install.md has the first start, and docs/reference/kubernetes.md
# the rest. The objects have fixed names, so a namespace takes one release.

image: baton:0.5.0
imagePullSecrets: []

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
  resources:
    requests: { cpu: 500m, memory: 1Gi }
  nodeSelector: {}
  tolerations: []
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
  resources:
    requests: { cpu: 250m, memory: 256Mi }
  nodeSelector: {}
  tolerations: []
  # These reach the relays' HTTP port: your ingress, backends and Prometheus.
  # Empty: all do.
  from:
    - podSelector: {}
    - namespaceSelector:
        matchLabels: { baton-client: "true" }
