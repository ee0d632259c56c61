# A vote record for one Baton cluster, and the only permissions that its members need: docs/operate/two-machines.md.
#     kubectl apply --namespace NAMESPACE -f contrib/kubernetes-record.yaml
# The members then use raft.record.url: kubernetes://NAMESPACE/baton-record. Applying the file again keeps the record.
# `kubectl replace` and `kubectl delete` destroy it.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: baton-record
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: baton
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: baton-record
rules:
  # No `patch`, which can skip the version check. No `create` or `delete`: a lost record needs an operator.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [baton-record]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: baton-record
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: baton-record
subjects:
  - kind: ServiceAccount
    name: baton
