# The settings that `baton init --engine.kind evm` of version 0.5.0 writes, with the one comment that has an effect.
# advice 4: `baton doctor --strict` does not fail for later advice.
node:
  aggregator: true
  confirm_tip: "wait"
  strict_env: true
da:
  address: ""
  namespace: "ns"
  batching_strategy: "adaptive"
  batch_max_delay: 30s
rpc:
  reads: "consistent"
control:
  strict_access: true
engine:
  kind: "evm"
eth:
  client_rate: 1000
  client_concurrency: 256
  exempt_clients: ["127.0.0.1", "::1"]
  order: "tip"
  min_tip: 1
  sender_txs: 4096
  max_tx_gas: 60000000
  max_tx_tip: 1.0
  client_filters: 256
sequencer:
  acknowledge: "quorum"
audit:
  empty_blocks_per_line: 100
signer:
  passphrase_file: "passphrase"
raft:
  roster: "admission auto"
  detect_silence: true
