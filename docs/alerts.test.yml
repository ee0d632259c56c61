# Tests of the alerts: promtool test rules docs/alerts.test.yml
rule_files: [alerts.yml]
group_eval_order: [baton-chain, baton-members, baton-machine, baton-flow, baton-ethereum]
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
              runbook: "docs/ethereum/transactions.md#monitoring"
              summary: "Chain c: 8 senders are stuck at a nonce gap"
              description: "baton queue list on the leader shows their nonces. Each sender must send its missing nonce."
  - name: a missing protective rule is a ticket until every node has it
    interval: 1m
    input_series:
      - { series: 'evnode_eth_missing_protections{chain_id="c", instance="a"}', values: 2 0x5 }
      - { series: 'evnode_eth_missing_protections{chain_id="c", instance="b"}', values: 2x2 0x3 }
    alert_rule_test:
      - eval_time: 2m
        alertname: BatonChainUnprotected
        exp_alerts:
          - exp_labels: { chain_id: c, severity: ticket }
            exp_annotations:
              runbook: "docs/ethereum/extensions.md#protective-rules"
              summary: "Chain c lacks a protective rule: schedule it with `baton chain protect --height HEIGHT`"
      - { eval_time: 4m, alertname: BatonChainUnprotected }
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
              runbook: "docs/ethereum/transactions.md#monitoring"
              summary: "b: a ready transaction has waited 540 s for a block"
              description: "If blocks are full, higher tips overtake it. Otherwise check this node's connection to the leader."
  - name: pruning and snapshots alert after half an hour of standstill
    interval: 1m
    input_series:
      - { series: 'evnode_retention_pruning_stalled_seconds{chain_id="c", instance="a"}', values: 0+60x40 }
      - { series: 'evnode_retention_snapshots_stalled_seconds{chain_id="c", instance="b"}', values: 0+60x40 }
    alert_rule_test:
      - { eval_time: 29m, alertname: BatonPruningStalls }
      - { eval_time: 29m, alertname: BatonSnapshotsStall }
      - eval_time: 32m
        alertname: BatonPruningStalls
        exp_alerts:
          - exp_labels: { chain_id: c, instance: a, severity: ticket }
            exp_annotations:
              runbook: "docs/operate/snapshots.md#if-pruning-or-snapshots-stand-still"
              summary: "a: pruning has stood still for half an hour, so the disk grows"
      - eval_time: 32m
        alertname: BatonSnapshotsStall
        exp_alerts:
          - exp_labels: { chain_id: c, instance: b, severity: ticket }
            exp_annotations:
              runbook: "docs/operate/snapshots.md#if-pruning-or-snapshots-stand-still"
              summary: "b: a snapshot has been overdue for half an hour"
  - name: one forced command pages for a quarter of an hour
    interval: 1m
    input_series:
      - { series: 'evnode_admin_forced_total{chain_id="c", instance="a"}', values: 0x4 1x25 }
    alert_rule_test:
      - { eval_time: 4m, alertname: BatonForcedCommand }
      - eval_time: 6m
        alertname: BatonForcedCommand
        exp_alerts:
          - exp_labels: { chain_id: c, instance: a, severity: page }
            exp_annotations:
              runbook: "docs/operate/failures.md#an-operator-used-force"
              summary: "a: an operator used force"
              description: "audit-events.jsonl names the certificate or user, the command and the reason."
      - { eval_time: 25m, alertname: BatonForcedCommand }
  - name: other rules alert at once, and page when they stop the member
    interval: 1m
    input_series:
      - { series: 'evnode_failover_rules_differ{chain_id="c", instance="a"}', values: 0x1 1x8 }
      - { series: 'evnode_failover_ineligible{chain_id="c", instance="a", part="rules"}', values: 0x5 1x4 }
    alert_rule_test:
      - { eval_time: 1m, alertname: BatonRulesDiffer }
      - eval_time: 2m
        alertname: BatonRulesDiffer
        exp_alerts:
          - exp_labels: { chain_id: c, instance: a, severity: ticket }
            exp_annotations:
              runbook: "docs/operate/failures.md#settings-differ"
              summary: "a has other rules or forks than the cluster"
              description: "`baton cluster status` names the setting. Give every member the same before the fork's time."
      - { eval_time: 5m, alertname: BatonRulesStopMember }
      - eval_time: 7m
        alertname: BatonRulesStopMember
        exp_alerts:
          - exp_labels: { chain_id: c, instance: a, part: rules, severity: page }
            exp_annotations:
              runbook: "docs/operate/failures.md#settings-differ"
              summary: "a has stopped at a difference in the rules"
              description: "It only votes. See docs/operate/cluster-settings.md for the repair."
  - name: a vote record alerts once it is needed or unusable for a while
    interval: 1m
    input_series:
      - { series: 'evnode_raft_record_asked{chain_id="c", instance="a"}', values: 0x2 1x5 }
      - { series: 'evnode_node_record_trouble{chain_id="c", instance="b"}', values: 0 1 0 1x5 }
    alert_rule_test:
      - { eval_time: 2m, alertname: BatonCommitsOnOneDisk }
      - { eval_time: 3m, alertname: BatonVoteRecordUnusable }
      - eval_time: 5m
        alertname: BatonCommitsOnOneDisk
        exp_alerts:
          - exp_labels: { chain_id: c, severity: page }
            exp_annotations:
              runbook: "docs/operate/two-machines.md#while-one-machine-is-down"
              summary: "Chain c runs on one machine and its vote record"
              description: "New blocks and transactions are on one disk. Bring the other machine back."
      - eval_time: 6m
        alertname: BatonVoteRecordUnusable
        exp_alerts:
          - exp_labels: { chain_id: c, instance: b, severity: page }
            exp_annotations:
              runbook: "docs/operate/failures.md#the-vote-record-fails"
              summary: "b cannot use the vote record"
              description: "The loss of the other machine would stop the chain. `baton cluster status` on this member shows the reason."
  - name: a deadline alerts, becomes urgent, and ends with a renewal
    interval: 1m
    input_series:
      - { series: 'evnode_deadline_seconds{instance="a", kind="token", subject="signer", urgency="none"}', values: 150 stale _ 600 }
      - { series: 'evnode_deadline_seconds{instance="a", kind="token", subject="signer", urgency="ticket"}', values: _ 90 stale }
      - { series: 'evnode_deadline_seconds{instance="a", kind="token", subject="signer", urgency="page"}', values: _ _ 30 stale }
    alert_rule_test:
      - { eval_time: 0m, alertname: BatonDeadline }
      - eval_time: 1m
        alertname: BatonDeadline
        exp_alerts:
          - exp_labels: { instance: a, kind: token, subject: signer, urgency: ticket, severity: ticket }
            exp_annotations:
              runbook: "docs/operate/monitor.md#deadlines"
              summary: "a: 1m 30s left for the token of signer"
      - eval_time: 2m
        alertname: BatonDeadline
        exp_alerts:
          - exp_labels: { instance: a, kind: token, subject: signer, urgency: page, severity: page }
            exp_annotations:
              runbook: "docs/operate/monitor.md#deadlines"
              summary: "a: 30s left for the token of signer"
      - { eval_time: 3m, alertname: BatonDeadline }
  - name: a repair turns the page into tickets
    interval: 1m
    input_series:
      - { series: 'up{job="baton", instance="b"}', values: 0x10 }
      - { series: 'evnode_node_leader{chain_id="c", instance="a"}', values: 1x10 }
      - { series: 'evnode_roster_votes{chain_id="c", instance="a", member="b"}', values: 1x2 0x7 }
      - { series: 'evnode_roster_lacks_spare{chain_id="c", instance="a"}', values: 0x2 1x7 }
    alert_rule_test:
      - eval_time: 2m
        alertname: BatonMemberDown
        exp_alerts:
          - exp_labels: { job: baton, instance: b, severity: page }
            exp_annotations:
              runbook: "docs/operate/failures.md#a-minority-of-followers-fails"
              summary: "b does not respond"
      - { eval_time: 3m, alertname: BatonMemberDown }
      - eval_time: 4m
        alertname: BatonLearnerDown
        exp_alerts:
          - exp_labels: { job: baton, instance: b, severity: ticket }
            exp_annotations:
              runbook: "docs/operate/failures.md#a-spare-is-down"
              summary: "b, a spare or a replaced voter, does not respond"
      - eval_time: 8m
        alertname: BatonSparesUsedUp
        exp_alerts:
          - exp_labels: { chain_id: c, severity: ticket }
            exp_annotations:
              runbook: "docs/operate/failures.md#a-spare-is-down"
              summary: "Chain c has no spare left to replace a voter"
  - name: a source alerts if it stays unreadable
    interval: 1m
    input_series:
      - { series: 'evnode_deadline_unreadable_sources{instance="a"}', values: 1 0 1x6 }
    alert_rule_test:
      - { eval_time: 5m, alertname: BatonDeadlineUnknown }
      - eval_time: 7m
        alertname: BatonDeadlineUnknown
        exp_alerts:
          - exp_labels: { instance: a, severity: ticket }
            exp_annotations:
              runbook: "docs/operate/monitor.md#a-deadline-is-unknown"
              summary: "a cannot read a certificate, token or quota; `baton doctor` names it"
  - name: a lasting DA limit raises one alert per chain
    interval: 1m
    input_series:
      - { series: 'evnode_da_limit_bytes_per_second{chain_id="c", instance="a"}', values: 900x2 0x9 }
      - { series: 'evnode_da_limit_bytes_per_second{chain_id="c", instance="b"}', values: 900x7 0x4 }
    alert_rule_test:
      - { eval_time: 4m, alertname: BatonDaLimitsBlocks }
      - eval_time: 6m
        alertname: BatonDaLimitsBlocks
        exp_alerts:
          - exp_labels: { chain_id: c, severity: ticket }
            exp_annotations:
              runbook: "docs/concepts/da-limit.md#symptoms-and-remedy"
              summary: "Chain c: users send more bytes than the DA layer takes"
      - { eval_time: 9m, alertname: BatonDaLimitsBlocks }
  - name: more space ends a disk's alert, and a restart does not
    interval: 1m
    input_series:
      - { series: 'evnode_deadline_seconds{instance="a", kind="space", subject="disk", urgency="page"}', values: 7200 stale }
      - { series: 'process_cpu_seconds_total{instance="a"}', values: 99 0+1x60 }
      - { series: 'evnode_disk_free_bytes{instance="a"}', values: 100x40 900x9 }
    alert_rule_test:
      - eval_time: 30m
        alertname: BatonDeadline
        exp_alerts:
          - exp_labels: { instance: a, kind: space, subject: disk, urgency: page, severity: page }
            exp_annotations:
              runbook: "docs/operate/monitor.md#deadlines"
              summary: "a: 2h 0m 0s left for the space of disk"
      - { eval_time: 45m, alertname: BatonDeadline }
  - name: a member that was removed during a pause raises one ticket, and hides no halt
    interval: 1m
    input_series:
      - { series: 'evnode_node_raft_applied{chain_id="c", instance="a"}', values: 10+600x20 12010x9 }
      - { series: 'evnode_node_tip_height{chain_id="c", instance="a"}', values: 10+600x20 12010x9 }
      - { series: 'evnode_node_raft_voters{chain_id="c", instance="a"}', values: 1x30 }
      - { series: 'evnode_node_eligible{chain_id="c", instance="a"}', values: 1x30 }
      - { series: 'evnode_failover_ineligible{chain_id="c", instance="b", part="vote"}', values: 1x30 }
      - { series: 'evnode_node_raft_applied{chain_id="c", instance="b"}', values: 5x30 }
      - { series: 'evnode_node_tip_height{chain_id="c", instance="b"}', values: 5x30 }
      - { series: 'evnode_node_raft_voters{chain_id="c", instance="b"}', values: 3x30 }
      - { series: 'evnode_node_ready{chain_id="c", instance="b"}', values: 0x30 }
      - { series: 'evnode_failover_paused{chain_id="c", instance="b"}', values: 1x30 }
      - { series: 'evnode_failover_tip_confirmed{chain_id="c", instance="b"}', values: 0x30 }
      - { series: 'evnode_forced_inclusion_behind{chain_id="c", instance="b"}', values: 1x30 }
      - { series: 'evnode_forced_inclusion_grace_used_percent{chain_id="c", instance="b"}', values: 90x30 }
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples: [{ labels: '{alertname="BatonMemberRemoved"}', value: 1 }]
      - expr: *firing
        eval_time: 25m
        exp_samples: [{ labels: '{alertname="BatonMemberRemoved"}', value: 1 }, { labels: '{alertname="BatonNoBlocks"}', value: 1 }]
  - name: a learner is no second producer
    interval: 1m
    input_series:
      - { series: 'evnode_node_leader{chain_id="c", instance="a"}', values: 1x9 }
      - { series: 'evnode_node_raft_voters{chain_id="c", instance="a"}', values: 3x9 }
      - { series: 'evnode_node_eligible{chain_id="c", instance="a"}', values: 1x9 }
      - { series: 'evnode_node_eligible{chain_id="c", instance="d"}', values: 1x9 }
      - { series: 'evnode_roster_votes{chain_id="c", instance="a", member="d"}', values: 0x4 1x4 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="BatonNoSpareMember"}', value: 1 }]
      - expr: *firing
        eval_time: 6m
        exp_samples: []
  - name: a slow disk alerts while it syncs or hangs
    interval: 1m
    input_series:
      - { series: 'evnode_storage_last_fsync_seconds{chain_id="c", instance="a"}', values: 0.5x11 0.001x8 }
      - { series: 'evnode_storage_fsyncs_total{chain_id="c", instance="a"}', values: 0+9x3 27x16 }
      - { series: 'evnode_failover_ineligible{chain_id="c", instance="a", part="storage"}', values: 0x12 1x3 0x3 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="BatonSlowDisk"}', value: 1 }]
      - expr: *firing
        eval_time: 10m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="BatonSlowDisk"}', value: 1 }]
      - expr: *firing
        eval_time: 18m
        exp_samples: []
  - name: only lasting write stalls alert
    interval: 1m
    input_series:
      - { series: 'evnode_storage_write_stall_seconds_total{chain_id="c", instance="a"}', values: 0+6x20 120x10 }
      - { series: 'evnode_storage_write_stall_seconds_total{chain_id="c", instance="b"}', values: 0x5 60x25 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 18m
        exp_samples: [{ labels: '{alertname="BatonWritesStall"}', value: 1 }]
      - expr: *firing
        eval_time: 28m
        exp_samples: []
  - name: only a refusal without a failover pages
    interval: 1m
    input_series:
      - { series: 'evnode_raft_refused_total{chain_id="c", instance="a"}', values: 5x2 6x14 7x14 }
      - { series: 'evnode_failover_leadership_changes_total{chain_id="c", instance="a"}', values: 9x2 10x29 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="BatonApplyRefused"}', value: 1 }]
      - expr: *firing
        eval_time: 30m
        exp_samples: []
  - name: a sick member alerts until it recovers
    interval: 1m
    input_series:
      - { series: 'evnode_failover_ineligible{chain_id="c", instance="a", part="slow"}', values: 1x4 0x4 }
    promql_expr_test:
      - { expr: *firing, eval_time: 3m, exp_samples: [{ labels: '{alertname="BatonMemberSick"}', value: 1 }] }
      - { expr: *firing, eval_time: 5m, exp_samples: [] }
  - name: only a full node that reads DA and waits for finality alerts
    interval: 1m
    input_series:
      - { series: 'evnode_node_executed_height{chain_id="c", instance="stuck"}', values: 10+10x40 }
      - { series: 'evnode_node_da_included_height{chain_id="c", instance="stuck"}', values: 0+10x5 50x34 }
      - { series: 'evnode_da_retriever_head{chain_id="c", instance="stuck"}', values: 9x40 }
      - { series: 'evnode_node_executed_height{chain_id="c", instance="well"}', values: 10+10x40 }
      - { series: 'evnode_node_da_included_height{chain_id="c", instance="well"}', values: 0+10x40 }
      - { series: 'evnode_da_retriever_head{chain_id="c", instance="well"}', values: 9x40 }
      - { series: 'evnode_node_executed_height{chain_id="c", instance="idle"}', values: 10x40 }
      - { series: 'evnode_node_da_included_height{chain_id="c", instance="idle"}', values: 10x40 }
      - { series: 'evnode_da_retriever_head{chain_id="c", instance="idle"}', values: 9x40 }
      - { series: 'evnode_node_executed_height{chain_id="c", instance="light"}', values: 0x40 }
      - { series: 'evnode_node_da_included_height{chain_id="c", instance="light"}', values: 0x40 }
      - { series: 'evnode_da_retriever_head{chain_id="c", instance="light"}', values: 9x40 }
      - { series: 'evnode_node_executed_height{chain_id="c", instance="without-da"}', values: 10+10x40 }
      - { series: 'evnode_node_da_included_height{chain_id="c", instance="without-da"}', values: 0x40 }
      - { series: 'evnode_da_retriever_head{chain_id="c", instance="without-da"}', values: 0x40 }
    alert_rule_test:
      - { eval_time: 30m, alertname: BatonFinalityStalls }
      - eval_time: 36m
        alertname: BatonFinalityStalls
        exp_alerts:
          - exp_labels: { chain_id: c, instance: stuck, severity: ticket }
            exp_annotations:
              runbook: "docs/operate/failures.md#a-full-node-finalizes-nothing"
              summary: "stuck: this full node has finalized no block for half an hour"
  - name: stopped finality pages, unless no block waits
    interval: 1m
    input_series:
      - { series: 'evnode_node_tip_height{chain_id="stuck", instance="a"}', values: 9+10x40 }
      - { series: 'evnode_node_da_included_height{chain_id="stuck", instance="a"}', values: 0+10x5 50x24 300+10x9 }
      - { series: 'evnode_node_tip_height{chain_id="idle", instance="b"}', values: 7x40 }
      - { series: 'evnode_node_da_included_height{chain_id="idle", instance="b"}', values: 7x40 }
      - { series: 'evnode_node_tip_height{chain_id="well", instance="c"}', values: 9+10x40 }
      - { series: 'evnode_node_da_included_height{chain_id="well", instance="c"}', values: 0+10x40 }
      - { series: 'evnode_node_da_included_height{chain_id="well", instance="stuck-full-node"}', values: 0x40 }
    alert_rule_test:
      - { eval_time: 15m, alertname: BatonNoFinality }
      - eval_time: 25m
        alertname: BatonNoFinality
        exp_alerts:
          - exp_labels: { chain_id: stuck, severity: page }
            exp_annotations:
              runbook: "docs/operate/failures.md#da-fails"
              summary: "Chain stuck has finalized no block for a quarter of an hour"
              description: "`baton cluster status` on the leader names the cause, and the account that lacks funds."
      - { eval_time: 33m, alertname: BatonNoFinality }
  - name: a stopped port for forced transactions is a ticket
    interval: 1m
    input_series:
      - { series: 'up{job="baton-force", instance="f:8547"}', values: 0x9 }
    promql_expr_test:
      - { expr: *firing, eval_time: 3m, exp_samples: [] }
      - { expr: *firing, eval_time: 6m, exp_samples: [{ labels: '{alertname="BatonForcedPortDown"}', value: 1 }] }
  - name: a stopped full node is a ticket
    interval: 1m
    input_series:
      - { series: 'up{job="baton", instance="f", node_type="full"}', values: 0x9 }
    promql_expr_test:
      - { expr: *firing, eval_time: 3m, exp_samples: [] }
      - { expr: *firing, eval_time: 6m, exp_samples: [{ labels: '{alertname="BatonFullNodeDown"}', value: 1 }] }
  - name: a corrected root is a ticket, and a lasting one pages
    interval: 15s
    input_series:
      - { series: 'evnode_roots_disputes_total{chain_id="c", instance="a"}', values: 0x3 1x15 2x300 }
      - { series: 'evnode_failover_ineligible{chain_id="c", instance="a", part="wrong_root"}', values: 0x3 1 0x14 1x20 0x280 }
    promql_expr_test:
      - { expr: *firing, eval_time: 1m, exp_samples: [{ labels: '{alertname="BatonRootsDiffered"}', value: 1 }] }
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="BatonRootsDiffered"}', value: 1 }
          - { labels: '{alertname="BatonWrongRoot"}', value: 1 }
      - { expr: *firing, eval_time: 70m, exp_samples: [] }
  - name: a tie of state roots pages once for the chain
    interval: 1m
    input_series:
      - { series: 'evnode_failover_ineligible{chain_id="c", instance="a", part="root_tie"}', values: 0 1x3 0x3 }
      - { series: 'evnode_failover_ineligible{chain_id="c", instance="b", part="root_tie"}', values: 0 1x3 0x3 }
    promql_expr_test:
      - { expr: *firing, eval_time: 2m, exp_samples: [{ labels: '{alertname="BatonRootTie"}', value: 1 }] }
      - { expr: *firing, eval_time: 6m, exp_samples: [] }
  - name: unchecked roots are a ticket after a quarter of an hour, also across a hand-off
    interval: 1m
    input_series:
      - { series: 'evnode_failover_unchecked{chain_id="c", instance="a"}', values: 1x9 0x9 }
      - { series: 'evnode_failover_unchecked{chain_id="c", instance="b"}', values: 0x9 1x9 }
    promql_expr_test:
      - { expr: *firing, eval_time: 14m, exp_samples: [] }
      - { expr: *firing, eval_time: 16m, exp_samples: [{ labels: '{alertname="BatonRootsUnchecked"}', value: 1 }] }
