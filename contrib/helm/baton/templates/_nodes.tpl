{{/* The StatefulSet, Service and disruption budget of a role. Takes `root`, `role`, `group` and the names' `suffix`. */}}
{{- define "baton.nodes" -}}
{{- $metadata := include "baton.metadata" (list .root .suffix) -}}
{{- $selector := include "baton.roleSelector" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- $metadata | nindent 2 }}
spec:
  replicas: {{ int .group.replicas }}
  serviceName: {{ include "baton.name" .root }}-pods
  # No member is ready without a majority, so no pod may wait for another. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  minReadySeconds: 5
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    {{- include "baton.pod" . | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: home }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ quote .group.storage.size }} } }
        {{- with .group.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- $metadata | nindent 2 }}
  annotations: {{ toJson .group.service.annotations }}
spec:
  {{- with .root.Values.ipFamilies }}
  ipFamilyPolicy: {{ eq (len .) 1 | ternary "SingleStack" "RequireDualStack" }}
  ipFamilies: {{ toJson . }}
  {{- end }}
  {{- with .group.service }}
  type: {{ .type }}
  ports:
    - { name: api, port: {{ int .port }}, targetPort: api }
  {{- if ne .type "ClusterIP" }}
  externalTrafficPolicy: {{ .externalTrafficPolicy }}
  {{- end }}
  {{- if eq .type "LoadBalancer" }}
  loadBalancerSourceRanges: {{ toJson .loadBalancerSourceRanges }}
  {{- end }}
  {{- end }}
  {{- if eq .role "full" }}
  # Unlike members, full nodes do not share filters.
  sessionAffinity: ClientIP
  {{- end }}
  selector:
    {{- $selector | nindent 4 }}
{{- if .group.disruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- $metadata | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
{{- end }}
{{- end }}
