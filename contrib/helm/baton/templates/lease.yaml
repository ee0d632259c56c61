{{- if .Values.lease.enabled }}
{{- $name := include "baton.name" . }}
{{- $metadata := include "baton.metadata" (list . "-record") }}
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  {{- $metadata | nindent 2 }}
  annotations:
    # The Lease holds a vote, and must live as long as the members' volumes.
    helm.sh/resource-policy: keep
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- $metadata | nindent 2 }}
rules:
  # No `patch`, which can skip the version check. No `create` or `delete`: a lost record needs an operator.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ $name }}-record]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- $metadata | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-record }
subjects:
  - { kind: ServiceAccount, name: {{ quote $name }}, namespace: {{ quote .Release.Namespace }} }
{{- end }}
