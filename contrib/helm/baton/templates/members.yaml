{{- if and (eq (int .Values.members.replicas) 2) (not .Values.lease.enabled) }}
{{- fail "two members stop when either fails: set lease.enabled, or members.replicas to 3" }}
{{- end }}
{{- include "baton.nodes" (dict "root" . "role" "member" "group" .Values.members "suffix" "") }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "baton.metadata" (list . "") | nindent 2 }}
automountServiceAccountToken: false
