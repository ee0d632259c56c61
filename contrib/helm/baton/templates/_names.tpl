{{- define "baton.name" -}}
{{- $name := .Values.fullnameOverride | default .Release.Name -}}
{{- /* A StatefulSet's name may have 52 characters, and the longest suffix is "-full". */ -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,45}[a-z0-9])?$" $name) -}}
{{- fail (printf "the name %q must be at most 47 lowercase letters, digits and hyphens, and begin with a letter: set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* The domain of the members' host names. */}}
{{- define "baton.domain" -}}
{{ include "baton.name" . }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "baton.selector" -}}
app.kubernetes.io/name: baton
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "baton.labels" -}}
{{ include "baton.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The name, namespace and labels of an object. Takes the root context and the name's suffix. */}}
{{- define "baton.metadata" -}}
{{- $root := first . -}}
name: {{ print (include "baton.name" $root) (last .) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "baton.labels" $root | nindent 2 }}
{{- end }}

{{/* The name of an object in `existing`. Takes the root context and the key. */}}
{{- define "baton.existing" -}}
{{- $root := first . -}}
{{ get $root.Values.existing (last .) | default (printf "%s-%s" (include "baton.name" $root) (last .)) | quote }}
{{- end }}
