{{- if int .Values.fullNodes.replicas }}
{{- include "baton.nodes" (dict "root" . "role" "full" "group" .Values.fullNodes "suffix" "-full") }}
{{- end }}
