{{- $members := dict "root" . "role" "member" "group" .Values.members }}
{{- /* An injected container that kept running would keep the Job from ending. */}}
{{- $labels := dict "sidecar.istio.io/inject" "false" "kuma.io/sidecar-injection" "disabled" }}
{{- $labels = mergeOverwrite $labels (.Values.members.checkLabels | default dict) (include "baton.roleSelector" (dict "root" . "role" "check") | fromYaml) }}
{{- $noMesh := dict "linkerd.io/inject" "disabled" "consul.hashicorp.com/connect-inject" "false" }}
{{- $annotations := omit (.Values.members.podAnnotations | default dict) "sidecar.istio.io/inject" "kuma.io/sidecar-injection" }}
{{- $annotations = mergeOverwrite $annotations $noMesh (.Values.members.checkAnnotations | default dict) }}
{{- /* A Vault Agent with a listener runs until the check stops it. Any other one only writes its files. */}}
{{- $agent := "vault.hashicorp.com/agent-" }}
{{- $is := dict }}
{{- range list "inject" "cache-enable" "enable-quit" "pre-populate-only" }}
{{- $_ := set $is . (get $annotations (print $agent .) | regexMatch `^[1tT]`) }}
{{- end }}
{{- $listens := or (get $is "enable-quit") (and (get $is "cache-enable") (not (get $annotations (print $agent "configmap")))) }}
{{- $keepsAgent := and $is.inject $listens (not (get $is "pre-populate-only")) }}
{{- $_ := set $annotations (print $agent (ternary "enable-quit" "pre-populate-only" $keepsAgent)) "true" }}
{{- $script := .Files.Get "files/pod.sh" }}
{{- if $keepsAgent }}
{{- $script = print (.Files.Get "files/stop-agent.sh") $script }}
{{- end }}
# Stops an upgrade before it touches a pod, if the image does not run, a setting is invalid, a key does not sign, or a
# member would be lost.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "baton.metadata" (list . "-check") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{ toJson $labels }}
      annotations: {{ toJson $annotations }}
    spec:
      {{- include "baton.podBasics" $members | nindent 6 }}
      restartPolicy: Never
      serviceAccountName: {{ include "baton.name" . | quote }}
      automountServiceAccountToken: {{ .Values.lease.enabled }}
      {{- if and .Values.members.extraContainers (semverCompare ">=1.29.0-0" .Capabilities.KubeVersion.Version) }}
      # In this form, sidecars end with the check.
      initContainers:
        {{- range .Values.members.extraContainers }}
        - {{ merge (dict "restartPolicy" "Always") . | toJson }}
        {{- end }}
      {{- end }}
      containers:
        - name: check
          {{- include "baton.image" $members | nindent 10 }}
          # The ConfigMap still has the previous release's script.
          command: [sh, -c, {{ $script | replace "\r" "" | replace "$" "$$" | quote }}, pod.sh, check]
          resources: { requests: { cpu: 10m, memory: 64Mi }, limits: { cpu: 500m, memory: 1Gi } }
          env:
            - { name: MEMBER_REPLICAS, value: {{ int .Values.members.replicas | quote }} }
            {{- if $keepsAgent }}
            - { name: AGENT_PORT, value: {{ get $annotations (print $agent "cache-listener-port") | default "8200" | quote }} }
            {{- end }}
            {{- include "baton.env" $members | nindent 12 }}
          volumeMounts:
            {{- include "baton.mounts" $members | nindent 12 }}
      volumes:
        - { name: home, emptyDir: {} }
        {{- include "baton.volumes" $members | nindent 8 }}
