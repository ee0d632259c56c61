# Gives each pod a host name that outlasts its IP address.
apiVersion: v1
kind: Service
metadata:
  {{- include "baton.metadata" (list . "-pods") | nindent 2 }}
    app.kubernetes.io/component: pods
spec:
  clusterIP: None
  {{- with .Values.ipFamilies }}
  # P2P listens on this family only.
  ipFamilyPolicy: SingleStack
  ipFamilies: [{{ first . }}]
  {{- end }}
  # Members must reach each other to become ready.
  publishNotReadyAddresses: true
  ports:
    - { name: rpc, port: 7331, targetPort: rpc }
  selector:
    {{- include "baton.selector" . | nindent 4 }}
    app.kubernetes.io/part-of: baton
