{{- include "baton.refuseEmptyKeys" . }}
{{- $restore := .Values.restore | default dict }}
{{- $nodes := .Values.nodes }}
{{- if $restore.enabled }}
{{- range $pod := until (int $nodes.replicas) }}
---
# Takes the place of a node's pod, with its name, volumes and settings. The
# nodes' anti-affinity keeps it waiting until that pod has ended.
apiVersion: batch/v1
kind: Job
metadata:
  name: baton-restore-{{ $pod }}
  namespace: {{ $.Release.Namespace }}
  labels:
    app.kubernetes.io/name: baton-restore
spec:
  # After a failure, all jobs must run again together.
  backoffLimit: 0
  template:
    metadata:
      {{- include "baton.podMetadata" (list $ $nodes "baton") | nindent 6 }}
    spec:
      {{- include "baton.pod" (list $ $nodes) | nindent 6 }}
      restartPolicy: Never
      hostname: baton-{{ $pod }}
      subdomain: nodes
      containers:
        - name: restore
          {{- include "baton.container" $ | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              seconds=0
              until [ -e "$0" ] || [ $seconds = 3600 ]; do
                [ $seconds != 0 ] || echo "waiting up to an hour for $0"
                seconds=$((seconds + 1))
                sleep 1
              done
              exec batond restore "$0" --together --yes "$@"
            - {{ $restore.file | default "/snapshot/baton.snap" | quote }}
            {{- if not $.Values.folders }}
            - --id={{ index $nodes.ids $pod }}
            {{- end }}
            {{- range $restore.extraArgs }}
            - {{ quote . }}
            {{- end }}
          ports:
            - { name: peer, containerPort: 7101 }
          {{- include "baton.nodeContainer" (list $ (printf "baton-%d" $pod)) | nindent 10 }}
            - { name: snapshot, mountPath: /snapshot }
      {{- include "baton.nodePod" $ | nindent 6 }}
        - name: snapshot
          emptyDir: {}
        - name: data
          persistentVolumeClaim: { claimName: data-baton-{{ $pod }} }
        {{- if and $.Values.backups.enabled (not $.Values.backups.claim) }}
        - name: backups
          persistentVolumeClaim: { claimName: backups-baton-{{ $pod }} }
        {{- end }}
{{- end }}
{{- end }}
