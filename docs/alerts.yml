# Alert rules for Prometheus. A test compares the metrics named here with what a running cluster exports.
# severity: page, act now; ticket, act today. runbook: the remedy, in Baton's repository or below /usr/share/doc/baton.
groups:
  - name: baton-chain
    rules:
      # A member that is cut off, hung or removed exports an old state, which must neither raise nor hide an alert of the chain.
      - record: baton:outdated
        expr: evnode_node_raft_applied < on (chain_id) group_left () max by (chain_id) (evnode_node_raft_applied offset 1m)
      - record: baton:paused
        expr: max by (chain_id) (evnode_failover_paused unless on (chain_id, instance) baton:outdated) == 1
      - alert: BatonNoBlocks
        # Not for lazy mode. Only the highest member counts, so a node that catches up hides nothing.
        expr: max by (chain_id) (evnode_node_tip_height) <= max by (chain_id) (evnode_node_tip_height offset 1m) unless baton:paused
        for: 30s
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#the-chain-makes-no-blocks"
          summary: "Chain {{ $labels.chain_id }} makes no blocks"
          description: "No member has applied a block for a minute. `baton cluster status` on any member shows the leader and the reason."
      - alert: BatonNoLeader
        expr: sum by (chain_id) (evnode_node_leader) == 0
        for: 15s
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#a-majority-fails"
          summary: "Chain {{ $labels.chain_id }} has no leader"
          description: "No majority of the voters is connected, or none can become leader. Check network and machines."
      - alert: BatonTwoLeaders
        # Two members may report leadership for one election timeout; only one can commit.
        expr: sum by (chain_id) (evnode_node_leader) > 1
        for: 30s
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#the-network-is-partitioned"
          summary: "Two members of chain {{ $labels.chain_id }} report leadership"
          description: "One of them is disconnected and cannot commit. Check the network between the members."
      - alert: BatonLeadershipFlaps
        expr: max by (chain_id) (increase(evnode_failover_leadership_changes_total[10m])) > 8
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#leadership-changes-often"
          summary: "Leadership of chain {{ $labels.chain_id }} changes often"
          description: "The Raft timeouts are too short for network or disks, or two members have problems. Run `baton cluster timing`."
      - alert: BatonPaused
        expr: baton:paused
        for: 10m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#the-chain-is-paused"
          summary: "An operator has paused chain {{ $labels.chain_id }}"
          description: "No member produces blocks until `baton resume` runs on any of them. `baton cluster status` shows the reason."
      - alert: BatonInMaintenance
        expr: max by (chain_id) (evnode_roster_maintenance unless on (chain_id, instance) baton:outdated) == 1
        for: 4h
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#maintenance-is-still-on"
          summary: "Chain {{ $labels.chain_id }} replaces no lost voter until `baton cluster roster maintenance off`"
      - alert: BatonTwoHeaders
        expr: increase(evnode_p2p_forks_total[1h]) > 0 or evnode_sync_forks > 0 or evnode_failover_forked == 1
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#the-key-signed-two-blocks"
          summary: "{{ $labels.instance }}: the key has signed two headers of one height"
          description: "Another program has the sequencer's key, or a guard was lost. Stop every program with this key that is not a cluster member."
      - alert: BatonRootTie
        expr: max by (chain_id) (evnode_failover_ineligible{part="root_tie"} unless on (chain_id, instance) baton:outdated) == 1
        for: 15s
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/wrong-root.md#the-engines-are-tied"
          summary: "Chain {{ $labels.chain_id }} has stopped, because its engines differ on a state root; restart no member"
      - alert: BatonRootsUnchecked
        expr: max by (chain_id) (evnode_failover_unchecked unless on (chain_id, instance) baton:outdated) == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/wrong-root.md#the-roots-are-unchecked"
          summary: "Chain {{ $labels.chain_id }}: no second engine checks the leader's state roots"
      - alert: BatonApplyRefused
        expr: increase(evnode_raft_refused_total[10m]) > increase(evnode_failover_leadership_changes_total[10m])
        for: 1m
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#proposed-blocks-are-refused"
          summary: "{{ $labels.instance }}: apply refused a proposed block"
          description: "A failover explains one refusal, but there were more. Check the log."
      - alert: BatonNothingIsSigned
        expr: evnode_signer_refusing == 1
        for: 10s
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#the-guard-refuses"
          summary: "{{ $labels.instance }}: the node cannot sign"
          description: "Before you change anything, read The guard refuses in docs/operate/failures.md."
      - alert: BatonSignerUnavailable
        expr: evnode_signer_unavailable_keys > 0
        for: 30s
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/signers.md#a-slow-or-unavailable-signer"
          summary: "{{ $labels.instance }}: an external signer does not sign"
          description: "baton keys status names the key and the cause. See docs/operate/signers.md."
  - name: baton-members
    rules:
      # A learner is recognised if `instance` is its name, as in the file that a plan writes.
      - record: baton:learner
        expr: label_replace(max by (member) (evnode_roster_votes and on (instance) evnode_node_leader == 1) == 0, "instance", "$1", "member", "(.*)")
      - alert: BatonMemberDown
        expr: up{job="baton", node_type!="full"} == 0 unless on (instance) baton:learner
        for: 1m
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#a-minority-of-followers-fails"
          summary: "{{ $labels.instance }} does not respond"
      - alert: BatonFullNodeDown
        # A plan and the chart give a full node's target this label.
        expr: up{job="baton", node_type="full"} == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-full-node-is-down"
          summary: "{{ $labels.instance }}, a full node, does not respond"
      - alert: BatonForcedPortDown
        expr: up{job="baton-force"} == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-full-node-is-down"
          summary: "{{ $labels.instance }}, a port for forced transactions, does not respond"
      - alert: BatonLearnerDown
        expr: up{job="baton"} == 0 and on (instance) baton:learner
        for: 1m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-spare-is-down"
          summary: "{{ $labels.instance }}, a spare or a replaced voter, does not respond"
      - alert: BatonSparesUsedUp
        expr: max by (chain_id) (evnode_roster_lacks_spare and on (instance) evnode_node_leader == 1) == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-spare-is-down"
          summary: "Chain {{ $labels.chain_id }} has no spare left to replace a voter"
      - alert: BatonMemberRemoved
        expr: evnode_failover_ineligible{part="vote"} == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-removed-member-still-runs"
          summary: "{{ $labels.instance }} still runs, but was removed or has an old disk; its status says which"
      - alert: BatonNotReady
        expr: evnode_node_ready == 0 unless on (chain_id, instance) evnode_failover_ineligible{part="vote"} == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-node-is-not-ready"
          summary: "{{ $labels.instance }} is not ready"
          description: "evnode_node_unready has the reasons."
      - alert: BatonMemberSick
        # A hand-over ends the symptoms, and the member stays ready.
        expr: evnode_failover_ineligible{part=~"slow|refused|unproven|da|da_node|da_network|connections|inbound|majority"} == 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-member-is-sick"
          summary: "{{ $labels.instance }} should not lead ({{ $labels.part }}); `baton cluster status` shows the cause"
      - alert: BatonWrongRoot
        # A member that corrects itself raises only BatonRootsDiffered.
        expr: evnode_failover_ineligible{part="wrong_root"} == 1
        for: 30s
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/wrong-root.md#a-member-is-outvoted"
          summary: "{{ $labels.instance }} computes another state than the other members"
      - alert: BatonRootsDiffered
        expr: increase(evnode_roots_disputes_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/wrong-root.md#the-evidence"
          summary: "{{ $labels.instance }}: a state root differed from another member's; collect `baton bundle`"
      - alert: BatonSettingsDiffer
        expr: evnode_failover_ineligible{part="settings"} == 1
        for: 30m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#settings-differ"
          summary: "{{ $labels.instance }} has other settings than the cluster"
          description: "`baton cluster status` shows the values. Expected during a rolling change."
      - alert: BatonForcedCommand
        expr: increase(evnode_admin_forced_total[15m]) > 0
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#an-operator-used-force"
          summary: "{{ $labels.instance }}: an operator used force"
          description: "audit-events.jsonl names the certificate or user, the command and the reason."
      - alert: BatonRulesDiffer
        expr: evnode_failover_rules_differ == 1
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#settings-differ"
          summary: "{{ $labels.instance }} has other rules or forks than the cluster"
          description: "`baton cluster status` names the setting. Give every member the same before the fork's time."
      - alert: BatonTipNotConfirmed
        expr: evnode_failover_tip_confirmed == 0 unless on (chain_id, instance) evnode_failover_ineligible{part="vote"} == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/recovery.md#the-last-block-is-not-confirmed"
          summary: "{{ $labels.instance }} cannot confirm that it has the end of the chain"
          description: "Its disk is old, or it reaches neither DA nor a confirmed member."
      - alert: BatonRulesStopMember
        expr: evnode_failover_ineligible{part="rules"} == 1
        for: 30s
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#settings-differ"
          summary: "{{ $labels.instance }} has stopped at a difference in the rules"
          description: "It only votes. See docs/operate/cluster-settings.md for the repair."
      - alert: BatonNoSpareMember
        expr: >-
          sum by (chain_id) (evnode_node_eligible unless on (chain_id, instance) baton:outdated unless on (instance) baton:learner) < 2
          and max by (chain_id) (evnode_node_raft_voters unless on (chain_id, instance) baton:outdated) > 1
        for: 1m
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#no-member-could-take-over"
          summary: "Chain {{ $labels.chain_id }} has no second member that could produce"
      - alert: BatonMemberBehind
        expr: max by (chain_id) (evnode_node_tip_height) - on (chain_id) group_right () evnode_node_tip_height > 100 unless on (chain_id, instance) evnode_failover_ineligible{part="vote"} == 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-member-is-behind"
          summary: "{{ $labels.instance }} is more than 100 blocks behind"
      - alert: BatonTwoVoters
        # From the leader: a removed member knows only the old membership.
        expr: max by (chain_id) (evnode_node_raft_voters and evnode_node_leader == 1) == 2
        for: 10m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#only-two-voters-are-left"
          summary: "Chain {{ $labels.chain_id }} has two voters: the loss of either stops it"
      - alert: BatonCommitsOnOneDisk
        expr: max by (chain_id) (evnode_raft_record_asked) == 1
        for: 1m
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/two-machines.md#while-one-machine-is-down"
          summary: "Chain {{ $labels.chain_id }} runs on one machine and its vote record"
          description: "New blocks and transactions are on one disk. Bring the other machine back."
      - alert: BatonVoteRecordUnusable
        expr: evnode_node_record_trouble == 1 unless on (chain_id, instance) evnode_failover_ineligible{part="vote"} == 1
        for: 2m
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#the-vote-record-fails"
          summary: "{{ $labels.instance }} cannot use the vote record"
          description: "The loss of the other machine would stop the chain. `baton cluster status` on this member shows the reason."
      - alert: BatonDeadline
        # The node raises the urgency from none to ticket, and then to page.
        # A restarted node needs up to two hours for a new forecast of its disk. The old one holds unless space was added.
        expr: >-
          evnode_deadline_seconds{urgency!="none"} or on (instance, subject) (
          last_over_time(evnode_deadline_seconds{subject="disk", urgency!="none"}[2h])
          and on (instance) (up == 0 or resets(process_cpu_seconds_total[2h]) > 0)
          unless on (instance) evnode_disk_free_bytes > 1.5 * min_over_time(evnode_disk_free_bytes[2h]))
        labels: { severity: "{{ $labels.urgency }}" }
        annotations:
          runbook: "docs/operate/monitor.md#deadlines"
          summary: "{{ $labels.instance }}: {{ $value | humanizeDuration }} left for the {{ $labels.kind }} of {{ $labels.subject }}"
      - alert: BatonDeadlineUnknown
        expr: evnode_deadline_unreadable_sources > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/monitor.md#a-deadline-is-unknown"
          summary: "{{ $labels.instance }} cannot read a certificate, token or quota; `baton doctor` names it"
      - alert: BatonEventsNotRecorded
        expr: increase(evnode_journal_failed_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#audit-events-are-not-recorded"
          summary: "{{ $labels.instance }}: events are not recorded"
  - name: baton-machine
    rules:
      - alert: BatonDiskFillsUp
        # Twice the default of disk.min_free.
        expr: evnode_disk_free_bytes < 536870912
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#a-disk-fills-up"
          summary: "{{ $labels.instance }}: little disk space is left; production stops at disk.min_free"
      - alert: BatonStoreFailed
        expr: evnode_node_store_trouble == 1 or increase(evnode_raft_reopened_total[10m]) > 0
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#a-disk-hangs-or-fails"
          summary: "{{ $labels.instance }}: the store failed"
      - alert: BatonSlowDisk
        # The last sync says nothing about an idle disk, or about a sync that hangs.
        expr: >-
          evnode_storage_last_fsync_seconds > 0.1 and increase(evnode_storage_fsyncs_total[5m]) > 0
          or max without (part) (evnode_failover_ineligible{part="storage"}) == 1
        for: 1m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-disk-hangs-or-fails"
          summary: "{{ $labels.instance }}: a disk sync takes more than 100 ms"
      - alert: BatonWritesStall
        expr: rate(evnode_storage_write_stall_seconds_total[5m]) > 0.05
        for: 10m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#writes-stall"
          summary: "{{ $labels.instance }}: writes to the store wait for compaction more than 5 % of the time"
      - alert: BatonElectionsInVain
        expr: evnode_raft_election_timeout_factor > 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#leadership-changes-often"
          summary: "{{ $labels.instance }}: repeated elections failed, and timeouts are longer. Check the disks; a leader keeps the longer timeouts until `baton handoff`"
      - alert: BatonEngineAway
        expr: evnode_engine_healthy == 0
        for: 30s
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#the-engine-fails"
          summary: "{{ $labels.instance }}: the engine does not respond"
  - name: baton-flow
    rules:
      - alert: BatonDaFallsBehind
        # Half of node.max_pending_headers_and_data, where that is 1000.
        expr: max by (chain_id) (evnode_node_tip_height) - max by (chain_id) (evnode_node_da_included_height) > 500
        for: 5m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#da-fails"
          summary: "Chain {{ $labels.chain_id }}: more than 500 blocks wait for the DA layer"
      - record: baton:final_height
        expr: max by (chain_id) (evnode_node_da_included_height unless on (chain_id, instance) baton:outdated)
      - alert: BatonNoFinality
        # Raise the time if da.batch_max_delay is above ten minutes.
        expr: changes(baton:final_height[5m]) == 0 and baton:final_height < max by (chain_id) (evnode_node_tip_height)
        for: 10m
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#da-fails"
          summary: "Chain {{ $labels.chain_id }} has finalized no block for a quarter of an hour"
          description: "`baton cluster status` on the leader names the cause, and the account that lacks funds."
      - alert: BatonFinalityStalls
        # Only full nodes that read DA: they stay ready while peers supply their blocks.
        expr: >-
          evnode_node_executed_height > evnode_node_da_included_height
          and changes(evnode_node_da_included_height[5m]) == 0
          and evnode_da_retriever_head > 0
          unless evnode_node_forced_left_out == 1
        for: 25m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-full-node-finalizes-nothing"
          summary: "{{ $labels.instance }}: this full node has finalized no block for half an hour"
      - alert: BatonDaLimitsBlocks
        expr: max by (chain_id) (evnode_da_limit_bytes_per_second) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/concepts/da-limit.md#symptoms-and-remedy"
          summary: "Chain {{ $labels.chain_id }}: users send more bytes than the DA layer takes"
      - alert: BatonDaInTrouble
        expr: evnode_node_da_trouble == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#da-fails"
          summary: "{{ $labels.instance }}: the DA layer fails; see `da_trouble` in /status"
      - alert: BatonForcedInclusionBehind
        expr: evnode_forced_inclusion_behind == 1 unless on (chain_id, instance) baton:outdated
        for: 1m
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#forced-transactions-are-at-risk"
          summary: "{{ $labels.instance }}: forced transactions may be due and cannot be read; production pauses"
      - alert: BatonForcedInclusionLate
        expr: max by (chain_id) (evnode_forced_inclusion_grace_used_percent unless on (chain_id, instance) baton:outdated) >= 50
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#forced-transactions-are-at-risk"
          summary: "Chain {{ $labels.chain_id }}: a forced transaction has used half of its grace; full nodes object when it ends"
      - alert: BatonArchiveFallsBehind
        expr: evnode_archive_lag_seconds > 120 and on (instance) evnode_node_leader == 1
        for: 3m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#the-archive-fails"
          summary: "{{ $labels.instance }}: the archive is more than two minutes behind"
      - alert: BatonArchiveFails
        expr: evnode_archive_failing == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#the-archive-fails"
          summary: "{{ $labels.instance }} cannot use the archive"
      - alert: BatonArchiveLostBlocks
        expr: evnode_archive_lost_blocks > 0 and on (instance) evnode_node_leader == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/archive.md#the-archive-has-lost-blocks"
          summary: "{{ $labels.instance }}: the archive has lost blocks that the members have pruned"
      - alert: BatonArchiveUnchecked
        expr: evnode_archive_check_age_seconds > 14 * 86400 and on (instance) evnode_node_leader == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/archive.md#checks"
          summary: "{{ $labels.instance }}: the last complete check of the archive began more than two weeks ago"
      - alert: BatonPruningStalls
        expr: evnode_retention_pruning_stalled_seconds > 1800
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/snapshots.md#if-pruning-or-snapshots-stand-still"
          summary: "{{ $labels.instance }}: pruning has stood still for half an hour, so the disk grows"
      - alert: BatonSnapshotsStall
        expr: evnode_retention_snapshots_stalled_seconds > 1800
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/snapshots.md#if-pruning-or-snapshots-stand-still"
          summary: "{{ $labels.instance }}: a snapshot has been overdue for half an hour"
      - alert: BatonForcedInclusionLeftOut
        expr: evnode_node_forced_left_out == 1
        labels: { severity: page }
        annotations:
          runbook: "docs/operate/failures.md#a-full-node-reports-censorship"
          summary: "{{ $labels.instance }}: the sequencer left out forced transactions; finality has stopped on this node"
      - alert: BatonQueueFillsUp
        expr: evnode_queue_txs > 0.8 * evnode_node_queue_max_txs
        for: 1m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#the-queue-is-full"
          summary: "{{ $labels.instance }}: the transaction queue is more than 80 % full"
      - alert: BatonClockIsOff
        # Half of node.max_clock_drift.
        expr: abs(evnode_clock_chain_offset_seconds) > 2.5 unless on (chain_id, instance) baton:outdated or evnode_clock_held_back_seconds > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/operate/failures.md#a-clock-is-wrong"
          summary: "{{ $labels.instance }}: the clock differs from block times"
  # Do not alert on evnode_queue_oldest_seconds on an Ethereum chain: one abandoned transaction raises it for hours.
  - name: baton-ethereum
    rules:
      - alert: BatonReadyTransactionWaits
        # On every node, because a follower may fail to forward. Raise the limit if blocks are more than 12 s apart.
        expr: evnode_eth_pool_oldest_ready_seconds >= 60 unless on (chain_id) baton:paused unless on (chain_id, instance) evnode_failover_ineligible{part="vote"} == 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/ethereum/transactions.md#monitoring"
          summary: "{{ $labels.instance }}: a ready transaction has waited {{ $value }} s for a block"
          description: "If blocks are full, higher tips overtake it. Otherwise check this node's connection to the leader."
      - alert: BatonChainUnprotected
        expr: max by (chain_id) (evnode_eth_missing_protections) > 0
        labels: { severity: ticket }
        annotations:
          runbook: "docs/ethereum/extensions.md#protective-rules"
          summary: "Chain {{ $labels.chain_id }} lacks a protective rule: schedule it with `baton chain protect --height HEIGHT`"
      - alert: BatonSendersStuck
        # From the leader: a follower lacks the nonces that went to other members. Any user can create a gap, so never page.
        expr: max by (chain_id) (evnode_eth_pool_stuck_senders and on (chain_id, instance) evnode_node_leader == 1) >= 5
        for: 5m
        labels: { severity: ticket }
        annotations:
          runbook: "docs/ethereum/transactions.md#monitoring"
          summary: "Chain {{ $labels.chain_id }}: {{ $value }} senders are stuck at a nonce gap"
          description: "baton queue list on the leader shows their nonces. Each sender must send its missing nonce."
