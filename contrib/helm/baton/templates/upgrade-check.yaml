{{- $members := dict "root" . "role" "member" "group" .Values.members }}
# Stops an upgrade before it touches a pod, if the image does not run, a setting is invalid, a key does not sign, or a
# member would be lost.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "baton.metadata" (list . "-check") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        {{- include "baton.roleSelector" (dict "root" . "role" "check") | nindent 8 }}
      # An injected Vault Agent that kept running would keep the Job from ending.
      annotations: {{ merge (dict "vault.hashicorp.com/agent-pre-populate-only" "true") (.Values.members.podAnnotations | default dict) | toJson }}
    spec:
      {{- include "baton.podBasics" $members | nindent 6 }}
      restartPolicy: Never
      serviceAccountName: {{ include "baton.name" . | quote }}
      automountServiceAccountToken: {{ .Values.lease.enabled }}
      {{- if and .Values.members.extraContainers (semverCompare ">=1.29.0-0" .Capabilities.KubeVersion.Version) }}
      # In this form, sidecars end with the check.
      initContainers:
        {{- range .Values.members.extraContainers }}
        - {{ merge (dict "restartPolicy" "Always") . | toJson }}
        {{- end }}
      {{- end }}
      containers:
        - name: check
          {{- include "baton.image" $members | nindent 10 }}
          # The ConfigMap still has the previous release's script.
          command: [sh, -c, {{ .Files.Get "files/pod.sh" | replace "\r" "" | replace "$" "$$" | quote }}, pod.sh, check]
          resources: { requests: { cpu: 10m, memory: 64Mi }, limits: { cpu: 500m, memory: 1Gi } }
          env:
            - { name: MEMBER_REPLICAS, value: {{ int .Values.members.replicas | quote }} }
            {{- include "baton.env" $members | nindent 12 }}
          volumeMounts:
            {{- include "baton.mounts" $members | nindent 12 }}
      volumes:
        - { name: home, emptyDir: {} }
        {{- include "baton.volumes" $members | nindent 8 }}
