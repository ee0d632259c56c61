# The settings that `baton init --engine.kind evm` of version 0.2.0 writes, without their comments.
db_path: "data"
node:
  aggregator: true
  light: false
  block_time: "1s"
  max_pending_headers_and_data: 0
  lazy_mode: false
  lazy_block_interval: "60s"
  scrape_interval: "1s"
  max_clock_drift: "5s"
  catchup_timeout: "0s"
  archive: false
  keep_blocks: 0
  readiness_window_seconds: 15
  readiness_max_blocks_behind: 15
da:
  address: ""
  auth_token: ""
  submit_options: ""
  signing_addresses: []
  submits_per_account: 1
  namespace: "ns"
  data_namespace: ""
  forced_inclusion_namespace: ""
  block_time: "6s"
  mempool_ttl: 0
  request_timeout: "60s"
  batching_strategy: "adaptive"
  batch_size_threshold: 0.8
  batch_max_delay: "30s"
  batch_min_items: 1
  start_height: 0
  max_blob_bytes: 5242880
  max_response_bytes: 201326592
p2p:
  listen_address: "/ip4/0.0.0.0/tcp/7676"
  peers: []
  blocked_peers: []
  allowed_peers: []
  disable_connection_gater: true
rpc:
  address: "127.0.0.1:7331"
  advertise: ""
  reads: "consistent"
  enable_da_visualization: false
control:
  address: ""
  access: "config/control-access"
  rate_limit: 60
  tls:
    ca: ""
    cert: ""
    key: ""
kv:
  listen: "127.0.0.1:9090"
  advertise: ""
engine:
  kind: "evm"
  options: ""
  kv_roots: "tree"
  kv_pool: false
  call_timeout: "10s"
eth:
  address: "127.0.0.1:8545"
  public_url: ""
  coin_symbol: "ETH"
  genesis: ""
  origins: ["*"]
  hosts: ["*"]
  namespaces: ["*"]
  client_rate: 1000
  client_concurrency: 256
  exempt_clients: ["127.0.0.1", "::1"]
  proxies: []
  proxy_header: "X-Forwarded-For"
  forward: []
  keep_states: 90000
  call_gas: 50000000
  call_timeout: "5s"
  call_memory: 100663296
  threads: 0
  trace_bytes: 33554432
  log_blocks: 1000000
  order: "tip"
  min_tip: 1
  allow_unprotected_txs: false
  sender_txs: 4096
  tx_lifetime: "3h"
  client_filters: 256
  strict_lookups: false
  address_index: "off"
evm:
  eth_url: "http://localhost:8545"
  engine_url: "http://localhost:8551"
  jwt_secret_file: ""
  genesis_hash: ""
  fee_recipient: ""
  dialect: "evolve"
queue:
  max_txs: 100000
  max_bytes: 67108864
  max_waiting: 10000
sequencer:
  acknowledge: "quorum"
  replay_window: 1000
block:
  max_bytes: 4194304
disk:
  min_free: 268435456
snapshot:
  interval: 10000
  keep: 2
  join_blocks: 2000
  trusted_proposer: ""
audit:
  path: "audit.jsonl"
  events_path: "audit-events.jsonl"
  max_bytes: 67108864
  keep: 8
  empty_blocks_per_line: 100
instrumentation:
  prometheus: false
  prometheus_listen_addr: ":26660"
  max_open_connections: 3
  namespace: "evnode"
log:
  level: "info"
  format: "text"
  filter: ""
signer:
  signer_type: "file"
  signer_path: "config"
  passphrase_file: "passphrase"
  max_unsigned_blocks: 0
  data_key_from: 0
  rotated_address: ""
raft:
  enable: false
  node_id: ""
  raft_addr: ""
  advertise: ""
  peers: []
  dial: []
  join: []
  witness: false
  heartbeat_timeout: "250ms"
  snapshot_threshold: 500
  trailing_logs: 200
  heartbeat_interval: "0s"
  election_timeout_min: "0s"
  election_timeout_max: "0s"
  tls:
    ca: ""
    cert: ""
    key: ""
    insecure_loopback: false
  record:
    url: ""
    kubeconfig: ""
    context: ""
    ca: ""
    cert: ""
    key: ""
