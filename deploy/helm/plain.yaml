# The values with which ./dev chart renders deploy/kubernetes/. Clusters run by
# those files, and Kubernetes can add no volume to their StatefulSet.
folders: false
backups: { enabled: false }
relays: { from: [] }
