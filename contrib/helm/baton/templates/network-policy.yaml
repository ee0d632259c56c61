{{- /* `helm upgrade --reuse-values` from a chart without a policy lacks these values. */}}
{{- $policy := mergeOverwrite (dict "enabled" true) (.Values.networkPolicy | default dict) }}
{{- if $policy.enabled }}
{{- $monitors := $policy.monitors }}
{{- if and .Values.serviceMonitor.enabled (not $monitors) }}
{{- $prometheus := dict "matchLabels" (dict "app.kubernetes.io/name" "prometheus") }}
{{- $monitors = list (dict "namespaceSelector" dict "podSelector" $prometheus) }}
{{- end }}
{{- $ports := list (int .Values.apiPort) 5001 7676 }}
{{- range list .Values.members .Values.fullNodes }}
  {{- $given := dict }}
  {{- range list $.Values.settings .settings }}
    {{- include "baton.flatten" (dict "from" . "to" $given "prefix" "") }}
  {{- end }}
  {{- range include "baton.optionalPorts" $given | fromYaml }}
    {{- $ports = append $ports (int .) }}
  {{- end }}
{{- end }}
# Port 7331 has no login, so only the release's own pods and the monitors reach it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "baton.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "baton.selector" . | nindent 6 }}
      app.kubernetes.io/part-of: baton
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "baton.selector" . | nindent 14 }}
    - ports:
        {{- range uniq $ports }}
        - { port: {{ . }} }
        {{- end }}
    {{- with $monitors }}
    - from: {{ toJson . }}
      ports: [{ port: 7331 }]
    {{- end }}
{{- end }}
