{{/* Adds the nested settings in `from` to the map `to`, under dotted keys and as text. A reference to a Secret stays a map. */}}
{{- define "baton.flatten" -}}
{{- range $key, $value := .from -}}
  {{- $name := print $.prefix (lower $key) -}}
  {{- if and (kindIs "map" $value) (hasKey $value "secretKeyRef") -}}
    {{- $_ := set $.to $name $value -}}
  {{- else if kindIs "map" $value -}}
    {{- include "baton.flatten" (dict "from" $value "to" $.to "prefix" (print $name ".")) -}}
  {{- else if kindIs "slice" $value -}}
    {{- $_ := set $.to $name (join "," $value) -}}
  {{- else if kindIs "string" $value -}}
    {{- $_ := set $.to $name $value -}}
  {{- else if not (kindIs "invalid" $value) -}}
    {{- /* `toString` would write a million as 1e+06. */ -}}
    {{- $_ := set $.to $name (toJson $value) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* The environment variable of a setting. Takes its key. */}}
{{- define "baton.variable" -}}
{{ print "BATON_" . | replace "." "_" | upper }}
{{- end }}

{{/* A node's environment. Takes `root`, `role` (member or full) and that role's values as `group`. */}}
{{- define "baton.env" -}}
{{- $values := .root.Values -}}
{{- $name := include "baton.name" .root -}}
{{- $isMember := eq .role "member" -}}
{{- $given := dict -}}
{{- range list $values.settings .group.settings -}}
  {{- include "baton.flatten" (dict "from" . "to" $given "prefix" "") -}}
{{- end -}}
{{- if not (get $given "da.address") -}}
  {{- fail "settings.da.address is required: the URL of your DA node" -}}
{{- end -}}
{{- range $key, $_ := $given -}}
  {{- if regexMatch `^da\.tx_signer\.(enabled|keyring_dir|key_name|passphrase_file)$` $key -}}
    {{- fail (printf "the chart sets %s itself: remove the setting, and name the Secret of accounts.sh in existing.daAccounts" $key) -}}
  {{- else if regexMatch `^(engine(\.kind)?|da\.(data_)?namespace)$` $key -}}
    {{- fail (printf "%s is fixed for a chain, and comes from its evnode.yaml: remove the setting, and pass --%s to secrets.sh for a new chain" $key (eq $key "engine" | ternary "engine.kind" $key)) -}}
  {{- else if regexMatch `^(db_path|node\.(aggregator|light|catchup_timeout)|signer\.(signer_path|passphrase_file)|(rpc|eth)\.address|kv\.listen|p2p\.listen_address|raft\.(enable|node_id|raft_addr|advertise|peers|join|witness|tls\..*|record\..*))$` $key -}}
    {{- fail (printf "the chart sets %s itself: remove the setting" $key) -}}
  {{- end -}}
{{- end -}}
{{- if and $isMember $values.operators -}}
  {{- if hasKey $given "control.access" -}}
    {{- fail "the chart writes the access file from `operators`: remove them, or the setting control.access" -}}
  {{- end -}}
  {{- $given = merge $given (dict "control.address" ":7332" "control.access" "/tmp/control-access") -}}
{{- end -}}
{{- include "baton.checkSettings" (dict "root" .root "settings" $given) -}}
{{- include "baton.checkSecrets" (dict "root" .root "settings" $given "extraEnv" .group.extraEnv) -}}
{{- include "baton.checkPorts" (dict "root" .root "settings" $given) -}}
- name: POD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: POD_PRIMARY_IP
  valueFrom: { fieldRef: { fieldPath: status.podIP } }
{{- with $values.ipFamilies }}
- { name: IP_FAMILIES, value: {{ join " " . | quote }} }
{{- end }}
- { name: POD_NAMESPACE, value: {{ .root.Release.Namespace | quote }} }
- { name: MEMBER_PREFIX, value: {{ quote $name }} }
- { name: MEMBER_DOMAIN, value: {{ include "baton.domain" .root | quote }} }
- { name: API_PORT, value: {{ int $values.apiPort | quote }} }
- { name: BATON_HOME, value: /var/lib/baton }
- { name: BATON_NODE_AGGREGATOR, value: {{ quote $isMember }} }
- { name: BATON_RPC_ADDRESS, value: ":7331" }
- { name: BATON_P2P_LISTEN_ADDRESS, value: /ip4/0.0.0.0/tcp/7676 }
{{- if $isMember }}
- { name: BATON_SIGNER_PASSPHRASE_FILE, value: /etc/baton/key/passphrase }
- { name: BATON_RAFT_ENABLE, value: "true" }
- { name: BATON_RAFT_NODE_ID, value: $(POD_NAME) }
- { name: BATON_RAFT_RAFT_ADDR, value: ":5001" }
- { name: BATON_RAFT_ADVERTISE, value: "$(POD_NAME).$(MEMBER_DOMAIN):5001" }
- { name: BATON_RAFT_TLS_CA, value: /etc/baton/tls/ca.crt }
- { name: BATON_RAFT_TLS_CERT, value: /etc/baton/tls/tls.crt }
- { name: BATON_RAFT_TLS_KEY, value: /etc/baton/tls/tls.key }
{{- with $values.operators }}
- name: OPERATORS
  value: |
    {{- range $operator, $role := . }}
    {{ $role }} {{ $operator }}
    {{- end }}
{{- end }}
{{- if $values.existing.daAccounts }}
{{- if not (get $given "da.tx_signer.grpc_address") }}
  {{- fail "existing.daAccounts needs settings.da.tx_signer.grpc_address: the gRPC endpoint of a Celestia consensus node" }}
{{- end }}
- { name: BATON_DA_TX_SIGNER_ENABLED, value: "true" }
- { name: BATON_DA_TX_SIGNER_KEYRING_DIR, value: /etc/baton/accounts }
- { name: BATON_DA_TX_SIGNER_KEY_NAME, value: $(POD_NAME) }
- { name: BATON_DA_TX_SIGNER_PASSPHRASE_FILE, value: /etc/baton/accounts/passphrase }
{{- end }}
{{- with $values.existing.daGrpcToken }}
- name: BATON_DA_TX_SIGNER_GRPC_AUTH_TOKEN
  valueFrom: { secretKeyRef: { name: {{ quote . }}, key: token } }
{{- end }}
{{- if $values.lease.enabled }}
- { name: BATON_RAFT_RECORD_URL, value: "kubernetes://{{ .root.Release.Namespace }}/{{ $name }}-record" }
{{- end }}
{{- end }}
{{- with $values.existing.daToken }}
- name: BATON_DA_AUTH_TOKEN
  valueFrom: { secretKeyRef: { name: {{ quote . }}, key: token } }
{{- end }}
{{- /* Without a limit, the store would size its cache by the machine. */}}
{{- $resources := .group.resources | default dict }}
{{- $hasMemory := or (hasKey $given "node.memory") (contains "BATON_NODE_MEMORY" (toJson .group.extraEnv)) }}
{{- if and (dig "requests" "memory" "" $resources) (not (or (dig "limits" "memory" "" $resources) $hasMemory)) }}
- name: BATON_NODE_MEMORY
  valueFrom: { resourceFieldRef: { resource: requests.memory } }
{{- end }}
{{- range $key, $value := $given }}
{{- if or $isMember (not (regexMatch `^(raft|control|signer|da\.tx_signer)\.` $key)) }}
{{- $variable := include "baton.variable" $key }}
{{- if kindIs "map" $value }}
- { name: {{ quote $variable }}, valueFrom: {{ toJson $value }} }
{{- else }}
{{- /* Kubernetes would expand $(NAME) in the value. */}}
- { name: {{ quote $variable }}, value: {{ replace "$" "$$" $value | quote }} }
{{- end }}
{{- end }}
{{- end }}
{{- with .group.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}
