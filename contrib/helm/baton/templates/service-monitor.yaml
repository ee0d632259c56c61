{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "baton.metadata" (list . "") | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The alert rules expect the job `baton`.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "baton.selector" . | nindent 6 }}
      app.kubernetes.io/component: pods
  endpoints:
    - port: rpc
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        # A pod's address changes with every restart.
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance }
        # A stopped full node does not page.
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], regex: (full), targetLabel: node_type }
{{- end }}
