{{/* The fields that all containers share. Takes `root` and `group`. */}}
{{- define "baton.image" -}}
{{- $image := .root.Values.image -}}
{{- include "baton.checkImage" .root -}}
{{- if and $image.digest (not .group.imageTag) -}}
image: {{ printf "%s@%s" $image.repository $image.digest | quote }}
{{- else -}}
image: {{ printf "%s:%s" $image.repository (coalesce .group.imageTag $image.tag .root.Chart.AppVersion) | quote }}
{{- end }}
imagePullPolicy: {{ $image.pullPolicy }}
securityContext: {{ toJson .root.Values.securityContext }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* The fields that all pods share. Takes `root` and `group`. */}}
{{- define "baton.podBasics" -}}
# A Service named baton would add variables that begin with BATON_.
enableServiceLinks: false
securityContext: {{ toJson .root.Values.podSecurityContext }}
imagePullSecrets: {{ toJson .root.Values.image.pullSecrets }}
nodeSelector: {{ toJson .group.nodeSelector }}
tolerations: {{ toJson .group.tolerations }}
{{- end }}

{{/* The fields that a node's container shares with its init container. Takes `root`, `role` and `group`. */}}
{{- define "baton.container" -}}
{{ include "baton.image" . }}
resources: {{ toJson .group.resources }}
env:
  {{- include "baton.env" . | nindent 2 }}
volumeMounts:
  - { name: chart, mountPath: /etc/baton/chart, readOnly: true }
  {{- include "baton.mounts" . | nindent 2 }}
{{- end }}

{{/* The mounts of a home and its inputs. Takes `root`, `role` and `group`. */}}
{{- define "baton.mounts" -}}
- { name: home, mountPath: /var/lib/baton }
- { name: tmp, mountPath: /tmp }
- { name: chain, mountPath: /etc/baton/chain, readOnly: true }
{{- if eq .role "member" }}
- { name: key, mountPath: /etc/baton/key, readOnly: true }
- { name: tls, mountPath: /etc/baton/tls, readOnly: true }
{{- if .root.Values.existing.daAccounts }}
- { name: da-accounts, mountPath: /etc/baton/accounts, readOnly: true }
{{- end }}
{{- end }}
{{- with .group.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The volumes of these mounts, except the home. Takes `root`, `role` and `group`. */}}
{{- define "baton.volumes" -}}
- { name: tmp, emptyDir: {} }
- { name: chain, configMap: { name: {{ include "baton.existing" (list .root "chain") }} } }
{{- if eq .role "member" }}
{{- range list "key" "tls" }}
# Mode 0440.
- { name: {{ . }}, secret: { secretName: {{ include "baton.existing" (list $.root .) }}, defaultMode: 288 } }
{{- end }}
{{- with .root.Values.existing.daAccounts }}
- { name: da-accounts, secret: { secretName: {{ quote . }}, defaultMode: 288 } }
{{- end }}
{{- end }}
{{- with .group.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The labels that select the pods of a role. Takes `root` and `role`. */}}
{{- define "baton.roleSelector" -}}
{{ include "baton.selector" .root }}
app.kubernetes.io/component: {{ .role }}
{{- end }}

{{/* The pod of a node. Takes `root`, `role` and `group`. */}}
{{- define "baton.pod" -}}
{{- $root := .root -}}
{{- $name := include "baton.name" $root -}}
{{- $isMember := eq .role "member" -}}
metadata:
  labels:
    {{- include "baton.roleSelector" . | nindent 4 }}
    app.kubernetes.io/part-of: baton
    {{- with .group.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    kubectl.kubernetes.io/default-container: baton
    checksum/script: {{ $root.Files.Get "files/pod.sh" | sha256sum | quote }}
    {{- with .group.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "baton.podBasics" . | nindent 2 }}
  {{- if $isMember }}
  serviceAccountName: {{ quote $name }}
  {{- end }}
  automountServiceAccountToken: {{ and $isMember $root.Values.lease.enabled }}
  # The preStop hook's 5 s and its wait, and the 30 s in which a node hands over and closes its store.
  terminationGracePeriodSeconds: {{ add 40 (.group.stopWaitSeconds | default 0) }}
  {{- with .group.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  topologySpreadConstraints: {{ toJson .group.topologySpreadConstraints }}
  affinity:
    podAntiAffinity:
      {{- $term := dict "topologyKey" .group.topologyKey "labelSelector" (dict "matchLabels" (include "baton.roleSelector" . | fromYaml)) }}
      {{- if eq .group.antiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $term }} }]
      {{- end }}
  initContainers:
    {{- /* The kubelet ends other containers at once, while the node still has to hand over. */}}
    {{- $others := list }}
    {{- range .group.extraContainers }}
    {{- if eq (get . "restartPolicy") "Always" }}
    - {{ toJson . }}
    {{- else }}
    {{- $others = append $others . }}
    {{- end }}
    {{- end }}
    - name: prepare
      command: [sh, /etc/baton/chart/pod.sh, prepare]
      {{- include "baton.container" . | nindent 6 }}
  containers:
    - name: baton
      command: [sh, /etc/baton/chart/pod.sh, start]
      {{- include "baton.container" . | nindent 6 }}
      ports:
        - { name: api, containerPort: {{ int $root.Values.apiPort }} }
        - { name: rpc, containerPort: 7331 }
        - { name: p2p, containerPort: 7676 }
        {{- if $isMember }}
        - { name: raft, containerPort: 5001 }
        {{- end }}
      # Opening a large store may take up to 15 minutes.
      startupProbe:
        httpGet: { path: /health/live, port: rpc }
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 450
      livenessProbe:
        httpGet: { path: /health/live, port: rpc }
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      # Three failures outlast an election, during which no member is ready.
      readinessProbe:
        {{- if $isMember }}
        exec: { command: [sh, /etc/baton/chart/pod.sh, ready] }
        {{- else }}
        httpGet: { path: /health/ready, port: rpc }
        {{- end }}
        periodSeconds: 3
        timeoutSeconds: 5
        failureThreshold: 3
      lifecycle:
        preStop:
          {{- if $isMember }}
          exec: { command: [sh, /etc/baton/chart/pod.sh, stop, {{ int .group.stopWaitSeconds | quote }}] }
          {{- else }}
          exec: { command: [sleep, "5"] }
          {{- end }}
    {{- with $others }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes:
    - { name: chart, configMap: { name: {{ $name }}-chart } }
    {{- include "baton.volumes" . | nindent 4 }}
{{- end }}
