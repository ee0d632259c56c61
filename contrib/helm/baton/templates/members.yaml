{{- include "baton.checkVoters" . }}
{{- include "baton.nodes" (dict "root" . "role" "member" "group" .Values.members "suffix" "") }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "baton.metadata" (list . "") | nindent 2 }}
  {{- with .Values.members.serviceAccountAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
automountServiceAccountToken: false
