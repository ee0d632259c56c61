{{/* Checks of values for which the schema has no rule, or no clear message. */}}

{{/* Refuses unknown settings, and values of the wrong type. Takes `root`, and the flat map `settings`. */}}
{{- define "baton.checkSettings" -}}
{{- $types := .root.Files.Get "files/settings.yaml" | fromYaml -}}
{{- $rules := dict
  "text" (list `` "")
  "secret" (list `` "")
  "bool" (list `^(true|True|TRUE|false|False|FALSE|[01tTfF])$` "true or false")
  "number" (list `^[0-9]+$` "a whole number, 0 or more")
  "bytes" (list `^[0-9]+ *([KMG]iB|[kMG]B)?$` "a number of bytes, like 1048576 or 64MiB")
  "duration" (list `^(0|([0-9.]+ *[a-zµ]+ *)+)$` "a duration like 350ms, 1.5s or 1h30m") -}}
{{- range $key, $value := .settings -}}
  {{- if not (hasKey $types $key) -}}
    {{- fail (printf "unknown setting %s: docs/reference/config.md lists the settings of Baton %s" $key $.root.Chart.AppVersion) -}}
  {{- end -}}
  {{- $rule := get $rules (get $types $key) -}}
  {{- if kindIs "map" $value -}}
    {{- $reference := kindIs "map" $value.secretKeyRef | ternary $value.secretKeyRef dict -}}
    {{- if not (and (eq (len $value) 1) $reference.name $reference.key) -}}
      {{- fail (printf "the setting %s must be { secretKeyRef: { name: SECRET, key: KEY } }" $key) -}}
    {{- end -}}
  {{- else if not (regexMatch (first $rule) (trim $value)) -}}
    {{- fail (printf "the setting %s is %q, but must be %s" $key $value (last $rule)) -}}
  {{- end -}}
{{- end -}}
{{- $address := get .settings "da.address" -}}
{{- if and (kindIs "string" $address) (not (regexMatch `^(http|ws)s?://\S+$` (trim $address))) -}}
  {{- fail "settings.da.address must be an http(s):// or ws(s):// URL, like http://celestia.da:26658" -}}
{{- end -}}
{{- end }}

{{/*
Refuses plain values that `baton config show` would hide: secrets, and the user, path or query of an address.
Takes `root`, the flat map `settings`, and `extraEnv`.
*/}}
{{- define "baton.checkSecrets" -}}
{{- $variables := dict -}}
{{- range .extraEnv -}}
  {{- $_ := set $variables (toString .name) .value -}}
{{- end -}}
{{- range $key, $type := .root.Files.Get "files/settings.yaml" | fromYaml -}}
  {{- range $value := list (get $.settings $key) (get $variables (include "baton.variable" $key)) -}}
    {{- /* Wallets get eth.public_url, and the path of archive.url names the archive. */ -}}
    {{- if and $value (kindIs "string" $value) (not (has $key (list "eth.public_url" "archive.url"))) -}}
      {{- $isSecret := eq $type "secret" -}}
      {{- if or (regexMatch `(address|addr|endpoint|forward|url)$` $key) (regexMatch `^\s*https?://` $value) -}}
        {{- range regexSplit `[,;\s]+` $value -1 -}}
          {{- $isSecret = or $isSecret (regexReplaceAll `^\w+://` . "" | regexMatch `^[^/]*[@?#]|^[^/]+/.`) -}}
        {{- end -}}
      {{- end -}}
      {{- if $isSecret -}}
        {{- fail (printf "%s may hold a credential, which every reader of the pods would see: put it into a Secret, and give the setting the value { secretKeyRef: { name: SECRET, key: KEY } }" $key) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* The ports that settings turn on, by setting. Takes the flat map of settings. */}}
{{- define "baton.optionalPorts" -}}
{{- range list "control.address" "instrumentation.prometheus" "instrumentation.prometheus_listen_addr" -}}
  {{- if kindIs "map" (get $ .) -}}
    {{- fail (printf "the chart must know the ports: %s cannot come from a Secret" .) -}}
  {{- end -}}
{{- end -}}
{{- $ports := dict -}}
{{- with get . "control.address" -}}
  {{- $_ := set $ports "control.address" (splitList ":" . | last | int) -}}
{{- end -}}
{{- if regexMatch `^[1tT]` (get . "instrumentation.prometheus") -}}
  {{- $key := "instrumentation.prometheus_listen_addr" -}}
  {{- $_ := set $ports $key (get . $key | default ":26660" | splitList ":" | last | int) -}}
{{- end -}}
{{- toYaml $ports -}}
{{- end }}

{{/* Refuses a port that the node cannot bind. Takes `root`, and the flat map `settings`. */}}
{{- define "baton.checkPorts" -}}
{{- $ports := dict "apiPort" (int .root.Values.apiPort) -}}
{{- range $key, $port := include "baton.optionalPorts" .settings | fromYaml -}}
  {{- $_ := set $ports $key (int $port) -}}
{{- end -}}
{{- $owners := dict "5001" "Raft" "7331" "status and metrics" "7676" "P2P" -}}
{{- range $key, $port := $ports -}}
  {{- if or (lt $port 1024) (gt $port 65535) -}}
    {{- $hint := eq $key "apiPort" | ternary ": members.service.port sets the port for clients" "" -}}
    {{- fail (printf "%s needs a port from 1024 to 65535, because the node does not run as root%s" $key $hint) -}}
  {{- end -}}
  {{- with get $owners (toString $port) -}}
    {{- fail (printf "%s has the port %d, which the node uses for %s: choose another one" $key $port .) -}}
  {{- end -}}
  {{- $_ := set $owners (toString $port) $key -}}
{{- end -}}
{{- end }}

{{/* Refuses parts that do not form an image reference. Takes the root context. */}}
{{- define "baton.checkImage" -}}
{{- $repository := required "image.repository is required: push Baton's image to your registry, and name it here" .Values.image.repository -}}
{{- if contains "@" $repository -}}
  {{- fail (printf "image.repository %q has a digest: move it to image.digest" $repository) -}}
{{- else if contains ":" (base $repository) -}}
  {{- fail (printf "image.repository %q has a tag: move it to image.tag" $repository) -}}
{{- else if not (regexMatch `^(([A-Za-z0-9.-]+|\[[0-9A-Fa-f:]+\])(:[0-9]+)?/)?[a-z0-9]+(([./]|__?|-+)[a-z0-9]+)*$` $repository) -}}
  {{- fail (printf "image.repository %q must be a lowercase name without a scheme, like registry.example:5000/baton" $repository) -}}
{{- end -}}
{{- range $key, $tag := dict "image.tag" .Values.image.tag "fullNodes.imageTag" .Values.fullNodes.imageTag -}}
  {{- if and $tag (not (regexMatch `^\w[\w.-]{0,127}(@sha256:[0-9a-f]{64})?$` $tag)) -}}
    {{- fail (printf "%s %q must be a tag, like %s" $key $tag $.Chart.AppVersion) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Refuses an unsuitable number of voters. Takes the root context. */}}
{{- define "baton.checkVoters" -}}
{{- $members := int .Values.members.replicas -}}
{{- if not (has $members (list 2 3 5 7)) -}}
  {{- $reason := has $members (list 4 6) | ternary (printf ": %d members survive no more failures than %d" $members (sub $members 1)) "" -}}
  {{- fail (printf "members.replicas must be 3, 5 or 7, or 2 with lease.enabled%s" $reason) -}}
{{- else if and (eq $members 2) (not .Values.lease.enabled) -}}
  {{- fail "two members stop when either fails: set lease.enabled, or members.replicas to 3" -}}
{{- else if and (ne $members 2) .Values.lease.enabled .Release.IsInstall -}}
  {{- /* An upgrade may have both, while a third member replaces the Lease. */ -}}
  {{- fail "a Lease is the third vote of two members: set members.replicas to 2, or remove lease.enabled" -}}
{{- end -}}
{{- end }}
