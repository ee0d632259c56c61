apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "baton.metadata" (list . "-chart") | nindent 2 }}
data:
  replicas: {{ int .Values.members.replicas | quote }}
  pod.sh: |
    {{- .Files.Get "files/pod.sh" | replace "\r" "" | nindent 4 }}
