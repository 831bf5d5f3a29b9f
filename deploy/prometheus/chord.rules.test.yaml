# promtool test rules chord.rules.test.yaml
rule_files: [chord.rules.yaml]
evaluation_interval: 30s
tests:
  - interval: 30s
    input_series:
      - {series: 'chord_node_closed_share{job="c",instance="a",node="1"}', values: '0x10 0.25x10'}
      - {series: 'chord_node_closed_share{job="c",instance="b",node="2"}', values: '0x10 0.05x10'}
      - {series: 'chord_clock_trusted{job="c",instance="a"}', values: '1x10 0x10'}
    alert_rule_test:
      - {eval_time: 3m, alertname: ChordKeysClosed, exp_alerts: []}
      - eval_time: 7m
        alertname: ChordKeysClosed
        exp_alerts:
          - exp_labels: {severity: now, job: c}
            exp_annotations:
              summary: 'Quorum lost: 30% of keys are unavailable'
              description: 'Run chord doctor, because a server that is cut off also reports this while the other servers still serve the keys. Start the missing servers with their data, or repair the network. See https://github.com/chordkv/chord/blob/main/docs/operations.md#closed-keys'
      - {eval_time: 3m, alertname: ChordClockWrong, exp_alerts: []}
      - eval_time: 7m
        alertname: ChordClockWrong
        exp_alerts:
          - exp_labels: {severity: now, job: c, instance: a}
            exp_annotations:
              summary: a is rejecting writes because of clock skew
              description: 'Synchronize the clocks with NTP. If they are correct now, wait, or stop the server and delete the file named clock in its data directory. See https://github.com/chordkv/chord/blob/main/docs/operations.md#clocks'

  # Server a has one bridged link, and c refuses its calls. A join raises the sum of the shares only briefly.
  - interval: 30s
    input_series:
      - {series: 'chord_indirect_links{job="c",instance="a",state="bridged"}', values: '0x10 1x10'}
      - {series: 'chord_indirect_links{job="c",instance="a",state="refused"}', values: '0x10 1x10'}
      - {series: 'chord_indirect_links{job="c",instance="b",state="down"}', values: '1x20'}
      - {series: 'chord_node_arc_share{job="c",instance="a",node="1"}', values: '1x20'}
      - {series: 'chord_node_arc_share{job="c",instance="b",node="2"}', values: '0x5 0.9 0x3 1x10'}
    alert_rule_test:
      - {eval_time: 3m, alertname: ChordLinkBridged, exp_alerts: []}
      - {eval_time: 3m, alertname: ChordOneWayNetwork, exp_alerts: []}
      - {eval_time: 3m, alertname: ChordRingSplit, exp_alerts: []}
      - eval_time: 7m
        alertname: ChordLinkBridged
        exp_alerts:
          - exp_labels: {severity: soon, job: c, instance: a, state: bridged}
            exp_annotations:
              summary: a reaches some servers only through another server
              description: 'Run chord doctor to see which link and direction are broken, then check the firewall rules and routes between those machines. See https://github.com/chordkv/chord/blob/main/docs/operations.md#network-faults'
      - eval_time: 7m
        alertname: ChordOneWayNetwork
        exp_alerts:
          - exp_labels: {severity: now, job: c}
            exp_annotations:
              summary: Some servers can connect to others in only one direction
              description: 'Run chord doctor to see which server and direction are affected, then check that machine''s firewall rules and routes. See https://github.com/chordkv/chord/blob/main/docs/operations.md#network-faults'
      - eval_time: 7m
        alertname: ChordRingSplit
        exp_alerts:
          - exp_labels: {severity: now, job: c}
            exp_annotations:
              summary: 'The ring is split: its virtual nodes own 200% of the keys in total'
              description: 'Run chord doctor to see whether the network is partitioned. The rings merge when the servers can reach each other. See https://github.com/chordkv/chord/blob/main/docs/operations.md#network-faults'

  # Server a detects a wrong response. Only b has failed enough self-check tests to raise an alert.
  - interval: 30s
    input_series:
      - {series: 'chord_wrong_answers_total{job="c",instance="a"}', values: '0x10 1x20'}
      - {series: 'chord_wrong_answers_total{job="c",instance="b"}', values: '0x30'}
      - {series: 'chord_missed_drills{job="c",instance="a"}', values: '1x30'}
      - {series: 'chord_missed_drills{job="c",instance="b"}', values: '2x30'}
    alert_rule_test:
      - {eval_time: 3m, alertname: ChordWrongAnswer, exp_alerts: []}
      - eval_time: 8m
        alertname: ChordWrongAnswer
        exp_alerts:
          - exp_labels: {severity: now, job: c, instance: a}
            exp_annotations:
              summary: a detected an inconsistent response
              description: 'Report a bug with the history file that chord doctor names, then move the file. If one server returned all the wrong responses, stop that server. See https://github.com/chordkv/chord/blob/main/docs/operations.md#wrong-answers'
      - eval_time: 8m
        alertname: ChordUnwatched
        exp_alerts:
          - exp_labels: {severity: note, job: c, instance: b}
            exp_annotations:
              summary: The self-check is not working for b
              description: 'Upgrade any servers that are too old to run the check. If there are none, report a bug and attach the server log. See https://github.com/chordkv/chord/blob/main/docs/operations.md#wrong-answers'

  # One server is down. Both remaining servers report it, which must yield one alert. Ring p expects departures.
  - interval: 30s
    input_series:
      - {series: 'chord_gossip_dead{job="c",instance="a"}', values: '0x10 1x20'}
      - {series: 'chord_gossip_dead{job="c",instance="b"}', values: '0x10 1x20'}
      - {series: 'chord_peer_to_peer{job="c",instance="a"}', values: '0x30'}
      - {series: 'chord_peer_to_peer{job="c",instance="b"}', values: '0x30'}
      - {series: 'chord_gossip_dead{job="p",instance="a"}', values: '1x30'}
      - {series: 'chord_peer_to_peer{job="p",instance="a"}', values: '1x30'}
    alert_rule_test:
      - {eval_time: 5m, alertname: ChordProcessAway, exp_alerts: []}
      - eval_time: 10m
        alertname: ChordProcessAway
        exp_alerts:
          - exp_labels: {severity: soon, job: c}
            exp_annotations:
              summary: 'Servers not responding: 1'
              description: 'Restart the server, or repair the network. If the server is permanently lost, run chord repair on each remaining server to re-replicate now. See https://github.com/chordkv/chord/blob/main/docs/operations.md#a-machine-is-lost'

  # Server a knows two servers and needs three replicas. Server b is alone in its ring and needs one.
  - interval: 30s
    input_series:
      - {series: 'chord_node_group_size{job="c",instance="a",node="1"}', values: '3x60'}
      - {series: 'chord_node_group_size{job="c",instance="a",node="2"}', values: '2x60'}
      - {series: 'chord_replicas{job="c",instance="a"}', values: '3x60'}
      - {series: 'chord_write_quorum{job="c",instance="a"}', values: '2x60'}
      - {series: 'chord_node_group_size{job="d",instance="b",node="1"}', values: '1x60'}
      - {series: 'chord_replicas{job="d",instance="b"}', values: '1x60'}
      - {series: 'chord_write_quorum{job="d",instance="b"}', values: '1x60'}
    alert_rule_test:
      - eval_time: 20m
        alertname: ChordFewCopies
        exp_alerts:
          - exp_labels: {severity: soon, job: c, instance: a}
            exp_annotations:
              summary: 'Some keys on a are under-replicated (replicas: 2)'
              description: 'Add servers. See https://github.com/chordkv/chord/blob/main/docs/deployment.md#starting-a-ring'

  # A small peer-to-peer ring is healthy if each of at least two peers has every key. That holds only for the rings pair and four.
  - interval: 1m
    input_series:
      - {series: 'chord_peer_to_peer{job="pair",instance="a"}', values: '1x30'}
      - {series: 'chord_replicas{job="pair",instance="a"}', values: '5x30'}
      - {series: 'chord_node_group_size{job="pair",instance="a",node="1"}', values: '2x30'}
      - {series: 'chord_replica_set_min_size{job="pair",instance="a"}', values: '2x30'}
      - {series: 'chord_peer_to_peer{job="four",instance="a"}', values: '1x30'}
      - {series: 'chord_replicas{job="four",instance="a"}', values: '5x30'}
      - {series: 'chord_node_group_size{job="four",instance="a",node="1"}', values: '4x30'}
      - {series: 'chord_replica_set_min_size{job="four",instance="a"}', values: '4x30'}
      - {series: 'chord_peer_to_peer{job="unfilled",instance="a"}', values: '1x30'}
      - {series: 'chord_replicas{job="unfilled",instance="a"}', values: '5x30'}
      - {series: 'chord_node_group_size{job="unfilled",instance="a",node="1"}', values: '4x30'}
      - {series: 'chord_replica_set_min_size{job="unfilled",instance="a"}', values: '3x30'}
      - {series: 'chord_peer_to_peer{job="lone",instance="a"}', values: '1x30'}
      - {series: 'chord_replicas{job="lone",instance="a"}', values: '5x30'}
      - {series: 'chord_node_group_size{job="lone",instance="a",node="1"}', values: '1x30'}
      - {series: 'chord_replica_set_min_size{job="lone",instance="a"}', values: '1x30'}
      - {series: 'chord_peer_to_peer{job="split",instance="a"}', values: '1x30'}
      - {series: 'chord_replicas{job="split",instance="a"}', values: '5x30'}
      - {series: 'chord_node_group_size{job="split",instance="a",node="1"}', values: '2x30'}
      - {series: 'chord_replica_set_min_size{job="split",instance="a"}', values: '2x30'}
      - {series: 'chord_peer_to_peer{job="split",instance="b"}', values: '1x30'}
      - {series: 'chord_replicas{job="split",instance="b"}', values: '5x30'}
      - {series: 'chord_node_group_size{job="split",instance="b",node="1"}', values: '3x30'}
      - {series: 'chord_replica_set_min_size{job="split",instance="b"}', values: '2x30'}
      - {series: 'chord_peer_to_peer{job="large",instance="a"}', values: '1x30'}
      - {series: 'chord_replicas{job="large",instance="a"}', values: '5x30'}
      - {series: 'chord_node_group_size{job="large",instance="a",node="1"}', values: '5x30'}
      - {series: 'chord_replica_set_min_size{job="large",instance="a"}', values: '4x30'}
      - {series: 'chord_peer_to_peer{job="servers",instance="a"}', values: '0x30'}
      - {series: 'chord_replicas{job="servers",instance="a"}', values: '5x30'}
      - {series: 'chord_node_group_size{job="servers",instance="a",node="1"}', values: '2x30'}
      - {series: 'chord_replica_set_min_size{job="servers",instance="a"}', values: '2x30'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertname=~"ChordFewCopies|ChordReplicaSetSmall", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ChordFewCopies",job="lone"}', value: 1}
          - {labels: '{alertname="ChordFewCopies",job="split"}', value: 1}
          - {labels: '{alertname="ChordFewCopies",job="servers"}', value: 1}
          - {labels: '{alertname="ChordReplicaSetSmall",job="unfilled"}', value: 1}
          - {labels: '{alertname="ChordReplicaSetSmall",job="lone"}', value: 1}
          - {labels: '{alertname="ChordReplicaSetSmall",job="split"}', value: 1}
          - {labels: '{alertname="ChordReplicaSetSmall",job="large"}', value: 1}
          - {labels: '{alertname="ChordReplicaSetSmall",job="servers"}', value: 1}

  # Two of three and three of five are majorities, two of five are not.
  - interval: 1m
    input_series:
      - {series: 'chord_replicas{job="c",instance="a"}', values: '3x90'}
      - {series: 'chord_write_quorum{job="c",instance="a"}', values: '2x90'}
      - {series: 'chord_replicas{job="c",instance="b"}', values: '5x90'}
      - {series: 'chord_write_quorum{job="c",instance="b"}', values: '3x90'}
      - {series: 'chord_replicas{job="c",instance="d"}', values: '5x90'}
      - {series: 'chord_write_quorum{job="c",instance="d"}', values: '2x90'}
    alert_rule_test:
      - eval_time: 80m
        alertname: ChordSmallQuorum
        exp_alerts:
          - exp_labels: {severity: soon, job: c, instance: d}
            exp_annotations:
              summary: One server failure can lose a write that d acknowledged
              description: 'Remove --write-quorum and --read-quorum, which default to a majority, and restart the servers one at a time. See https://github.com/chordkv/chord/blob/main/docs/configuration.md'

  # Server a stays out of sync, while repair on b makes progress.
  - interval: 30s
    input_series:
      - {series: 'chord_node_settled{job="c",instance="a",node="1"}', values: '1x4 0x80'}
      - {series: 'chord_node_settled{job="c",instance="a",node="2"}', values: '1x90'}
      - {series: 'chord_repair_records_left{job="c",instance="a"}', values: '500x90'}
      - {series: 'chord_node_settled{job="c",instance="b",node="3"}', values: '0x90'}
      - {series: 'chord_repair_records_left{job="c",instance="b"}', values: '9000-100x90'}
    alert_rule_test:
      - eval_time: 35m
        alertname: ChordRepairStuck
        exp_alerts:
          - exp_labels: {severity: soon, job: c, instance: a}
            exp_annotations:
              summary: a is out of sync with other replicas, and repair is making no progress
              description: 'Run chord repair on that server to see which peer fails and why. See https://github.com/chordkv/chord/blob/main/docs/operations.md#troubleshooting'

  # Server a uses up 8 MB of disk a minute. Server m stores its records in memory.
  - interval: 30s
    input_series:
      - {series: 'chord_store_disk_bytes{job="c",instance="a"}', values: '1000000x200'}
      - {series: 'chord_store_free_bytes{job="c",instance="a"}', values: '9000000000-4000000x200'}
      - {series: 'chord_store_disk_bytes{job="c",instance="m"}', values: '0x200'}
      - {series: 'chord_store_free_bytes{job="c",instance="m"}', values: '0x200'}
    alert_rule_test:
      - eval_time: 90m
        alertname: ChordDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: soon, job: c, instance: a}
            exp_annotations:
              summary: a will run out of disk space within a day
              description: 'Free up or add space, or add a server. See https://github.com/chordkv/chord/blob/main/docs/operations.md#full-disk'

  # A wrong hash tree indicates a bug, unless disk corruption explains it.
  - interval: 30s
    input_series:
      - {series: 'chord_store_tree_errors_total{job="c",instance="a"}', values: '0x10 1x20'}
      - {series: 'chord_store_corrupt_reads_total{job="c",instance="a"}', values: '0x30'}
      - {series: 'chord_store_tree_errors_total{job="c",instance="b"}', values: '0x10 1x20'}
      - {series: 'chord_store_corrupt_reads_total{job="c",instance="b"}', values: '0x10 1x20'}
    alert_rule_test:
      - eval_time: 8m
        alertname: ChordBug
        exp_alerts:
          - exp_labels: {severity: now, job: c, instance: a}
            exp_annotations:
              summary: a has hit a bug or a malicious peer
              description: 'Report a bug and attach the server log. See https://github.com/chordkv/chord/blob/main/docs/operations.md#alerts'

  # Servers a and b copy records to r, and the copy from b then stalls.
  - interval: 30s
    input_series:
      - {series: 'chord_replica_behind_share{job="c",instance="a",replica="a"}', values: '0x20'}
      - {series: 'chord_replica_behind_share{job="c",instance="a",replica="r"}', values: '0.25x20'}
      - {series: 'chord_replica_behind_share{job="c",instance="b",replica="r"}', values: '0.5x20'}
      - {series: 'chord_replica_records_copied{job="c",instance="a",replica="r"}', values: '1000x20'}
      - {series: 'chord_replica_records_copied{job="c",instance="b",replica="r"}', values: '2000x20'}
      - {series: 'chord_replica_records_left{job="c",instance="b",replica="r"}', values: '5000x20'}
      - {series: 'chord_replica_left_seconds{job="c",instance="b",replica="r"}', values: '90x20'}
      - {series: 'chord_replica_idle_seconds{job="c",instance="b",replica="r"}', values: '0x9 0+30x10'}
    alert_rule_test:
      - {eval_time: 1m, alertname: ChordReplicaBehind, exp_alerts: []}
      - eval_time: 3m
        alertname: ChordReplicaBehind
        exp_alerts:
          - exp_labels: {severity: soon, job: c, replica: r}
            exp_annotations:
              summary: r is behind for 75% of keys, 3k records copied, 5k records to go, about 1m 30s left
              description: 'Start that server if it is down. Do not stop another server until it has caught up. See https://github.com/chordkv/chord/blob/main/docs/operations.md#replicas-that-are-behind'
      - {eval_time: 3m, alertname: ChordCopyStalled, exp_alerts: []}
      - eval_time: 7m
        alertname: ChordCopyStalled
        exp_alerts:
          - exp_labels: {severity: soon, job: c, replica: r}
            exp_annotations:
              summary: r is behind, and has made no progress for 2m 0s
              description: 'Run chord doctor to see the last error, and check that server''s disk, network and log. See https://github.com/chordkv/chord/blob/main/docs/operations.md#replicas-that-are-behind'

  # Ring c is saved after 1 and 33 hours, and its server b has no replica of that record. Ring d is never saved.
  - interval: 5m
    input_series:
      - {series: 'chord_last_snapshot_timestamp_seconds{job="c",instance="a"}', values: '0x11 3600x383 118800x24'}
      - {series: 'chord_last_snapshot_timestamp_seconds{job="c",instance="b"}', values: '0x420'}
      - {series: 'chord_last_snapshot_timestamp_seconds{job="d",instance="e"}', values: '0x420'}
    alert_rule_test:
      - {eval_time: 31h, alertname: ChordSnapshotOverdue, exp_alerts: []}
      - eval_time: 32h
        alertname: ChordSnapshotOverdue
        exp_alerts:
          - exp_labels: {severity: soon, job: c}
            exp_annotations:
              summary: The last snapshot of the ring is 1d 7h 0m 0s old
              description: 'Check the job that runs chord snapshot save. See https://github.com/chordkv/chord/blob/main/docs/backup.md#monitoring-snapshots'
      - {eval_time: 33h, alertname: ChordSnapshotOverdue, exp_alerts: []}

  - interval: 30s
    input_series:
      - {series: 'chord_refused_clients_total{job="c",instance="a"}', values: '0x10 3x20'}
    alert_rule_test:
      - {eval_time: 3m, alertname: ChordClientsRefused, exp_alerts: []}
      - eval_time: 7m
        alertname: ChordClientsRefused
        exp_alerts:
          - exp_labels: {severity: now, job: c, instance: a}
            exp_annotations:
              summary: a is refusing clients because it has too many connections
              description: 'Shrink the connection pools of the applications, or raise the server''s open-file limit. See https://github.com/chordkv/chord/blob/main/docs/limits.md#connections-and-memory'
      - {eval_time: 12m, alertname: ChordClientsRefused, exp_alerts: []}

  - interval: 30s
    input_series:
      - {series: 'chord_overloaded_seconds_total{job="c",instance="a"}', values: '0+30x12 360x12'}
      - {series: 'chord_overloaded_seconds_total{job="c",instance="bursts"}', values: '0+3x24'}
    alert_rule_test:
      - eval_time: 5m
        alertname: ChordOverloaded
        exp_alerts:
          - exp_labels: {severity: soon, job: c, instance: a}
            exp_annotations:
              summary: a is overloaded
              description: 'Find the busiest clients and keys with chord top. Reduce their load, or add servers. See https://github.com/chordkv/chord/blob/main/docs/operations.md#overload'
      - {eval_time: 10m, alertname: ChordOverloaded, exp_alerts: []}

  - interval: 1m
    input_series:
      - {series: 'chord_other_ring_servers{job="c",instance="a"}', values: '0 0 2x4 0x4'}
      - {series: 'chord_unacknowledged_losses{job="c",instance="a"}', values: '0 0 1x4 0x4'}
      - {series: 'chord_unacknowledged_losses{job="c",instance="b"}', values: '0 0 0 1x3 0x4'}
    alert_rule_test:
      - {eval_time: 2m, alertname: ChordOtherRing, exp_alerts: []}
      - eval_time: 4m
        alertname: ChordOtherRing
        exp_alerts:
          - exp_labels: {severity: soon, job: c, instance: a}
            exp_annotations:
              summary: a is in contact with servers of a different ring
              description: 'Run chord doctor to see the addresses. Keep clients away from a second ring, and restart its servers with empty data directories and --join. See https://github.com/chordkv/chord/blob/main/docs/operations.md#a-second-ring'
      - {eval_time: 8m, alertname: ChordOtherRing, exp_alerts: []}
      - {eval_time: 1m, alertname: ChordLossUnacknowledged, exp_alerts: []}
      - eval_time: 4m
        alertname: ChordLossUnacknowledged
        exp_alerts:
          - exp_labels: {severity: soon, job: c}
            exp_annotations:
              summary: The ring has given up on some replicas, and may have lost writes
              description: 'Write the affected keys again if you need them, and then run chord recover --acknowledge-loss. See https://github.com/chordkv/chord/blob/main/docs/operations.md#past-losses'
      - {eval_time: 8m, alertname: ChordLossUnacknowledged, exp_alerts: []}

  # Server b is corrected after 20 minutes. Ring d may differ from ring c.
  - interval: 1m
    input_series:
      - {series: 'chord_setting_info{job="c",instance="a",flag="replicas",value="3"}', values: '1x30'}
      - {series: 'chord_setting_info{job="c",instance="b",flag="replicas",value="1"}', values: '1x19 stale'}
      - {series: 'chord_setting_info{job="c",instance="b",flag="replicas",value="3"}', values: '_x20 1x10'}
      - {series: 'chord_setting_info{job="d",instance="e",flag="replicas",value="5"}', values: '1x30'}
    alert_rule_test:
      - {eval_time: 14m, alertname: ChordSettingsDiffer, exp_alerts: []}
      - eval_time: 16m
        alertname: ChordSettingsDiffer
        exp_alerts:
          - exp_labels: {severity: soon, job: c, flag: replicas}
            exp_annotations:
              summary: The servers have 2 different values of --replicas
              description: 'Run chord doctor to see the values. Restart the servers that have the wrong value, one at a time. See https://github.com/chordkv/chord/blob/main/docs/configuration.md#settings-that-must-match'
      - {eval_time: 22m, alertname: ChordSettingsDiffer, exp_alerts: []}
