# Tests of the Ethereum alerts: promtool test rules docs/alerts.test.yml
rule_files: [alerts.yml]
tests:
  - name: only the leader's gaps count, also across a failover
    interval: 1m
    input_series:
      - { series: 'evnode_node_leader{chain_id="c", instance="a"}', values: 1x12 0x8 }
      - { series: 'evnode_node_leader{chain_id="c", instance="b"}', values: 0x12 1x8 }
      - { series: 'evnode_eth_pool_stuck_senders{chain_id="c", instance="a"}', values: 4x9 8x11 }
      - { series: 'evnode_eth_pool_stuck_senders{chain_id="c", instance="b"}', values: 8x21 }
    alert_rule_test:
      - { eval_time: 9m, alertname: BatonSendersStuck }
      - eval_time: 15m
        alertname: BatonSendersStuck
        exp_alerts:
          - exp_labels: { chain_id: c, severity: ticket }
            exp_annotations:
              summary: "Chain c: 8 senders are stuck at a nonce gap"
              description: "txpool_inspect on the leader lists them as queued. Each sender must send its missing nonce."
  - name: an old ready transaction alerts, except during a pause
    interval: 1m
    input_series:
      - { series: 'evnode_failover_paused{chain_id="c", instance="a"}', values: 1x5 0x5 }
      - { series: 'evnode_eth_pool_oldest_ready_seconds{chain_id="c", instance="b"}', values: 0+60x11 }
    alert_rule_test:
      - { eval_time: 5m, alertname: BatonReadyTransactionWaits }
      - eval_time: 9m
        alertname: BatonReadyTransactionWaits
        exp_alerts:
          - exp_labels: { chain_id: c, instance: b, severity: ticket }
            exp_annotations:
              summary: "b: a ready transaction has waited 540 s for a block"
              description: "If blocks are full, higher tips overtake it. Otherwise check this node's connection to the leader."
