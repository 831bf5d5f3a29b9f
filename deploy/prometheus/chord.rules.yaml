# Generated from internal/observe/doctor/rules.go by: go test ./internal/observe/doctor -rewrite
groups:
  - name: chord
    rules:
      - alert: ChordKeysClosed
        expr: 'sum by (job) (chord_node_closed_share) > 0'
        for: 30s
        labels: {severity: now}
        annotations:
          summary: 'Quorum lost: {{ $value | humanizePercentage }} of keys are unavailable'
          description: 'Run chord doctor, because a server that is cut off also reports this while the other servers still serve the keys. Start the missing servers with their data, or repair the network. See https://github.com/chordkv/chord/blob/main/docs/operations.md#closed-keys'
      - alert: ChordOneWayNetwork
        expr: 'sum by (job) (chord_indirect_links{state="refused"}) > 0'
        for: 1m
        labels: {severity: now}
        annotations:
          summary: 'Some servers can connect to others in only one direction'
          description: 'Run chord doctor to see which server and direction are affected, then check that machine''s firewall rules and routes. See https://github.com/chordkv/chord/blob/main/docs/operations.md#network-faults'
      - alert: ChordRingSplit
        expr: 'sum by (job) (chord_node_arc_share) > 1.5'
        for: 1m
        labels: {severity: now}
        annotations:
          summary: 'The ring is split: its virtual nodes own {{ $value | humanizePercentage }} of the keys in total'
          description: 'Run chord doctor to see whether the network is partitioned. The rings merge when the servers can reach each other. See https://github.com/chordkv/chord/blob/main/docs/operations.md#network-faults'
      - alert: ChordKeysWithoutOwner
        expr: 'chord_ownership_vacant_share > 0'
        for: 30s
        labels: {severity: now}
        annotations:
          summary: '{{ $value | humanizePercentage }} of keys are unavailable until {{ $labels.instance }} has finished an election or a copy'
          description: 'Run chord doctor to see the progress, and start any servers that are down. See https://github.com/chordkv/chord/blob/main/docs/operations.md#replicas-that-are-behind'
      - alert: ChordRestoreUnfinished
        expr: 'max by (job) (chord_restoring) == 1'
        for: 5m
        labels: {severity: now}
        annotations:
          summary: 'The ring refuses clients until a restore or a bulk import is complete'
          description: 'Wait for chord snapshot restore or chord import --bulk to finish. If it was interrupted, run it again with the same input. See https://github.com/chordkv/chord/blob/main/docs/backup.md#restoring-the-ring'
      - alert: ChordLostRecords
        expr: 'chord_store_lost_stretches > 0'
        for: 5m
        labels: {severity: now}
        annotations:
          summary: '{{ $labels.instance }} found corrupt records that have not been restored'
          description: 'Start any servers that are down. If keys stay unavailable, chord doctor shows how to recover them. See https://github.com/chordkv/chord/blob/main/docs/operations.md#damaged-disk'
      - alert: ChordWrongAnswer
        expr: 'increase(chord_wrong_answers_total[1h]) > 0'
        labels: {severity: now}
        annotations:
          summary: '{{ $labels.instance }} detected an inconsistent response'
          description: 'Report a bug with the history file that chord doctor names, then move the file. If one server returned all the wrong responses, stop that server. See https://github.com/chordkv/chord/blob/main/docs/operations.md#wrong-answers'
      - alert: ChordStoreRefusesWrites
        expr: 'chord_store_writable == 0'
        for: 1m
        labels: {severity: now}
        annotations:
          summary: '{{ $labels.instance }} is out of space, so its writes go to other servers or are rejected'
          description: 'Free up or add space, or add a server. See https://github.com/chordkv/chord/blob/main/docs/operations.md#full-disk'
      - alert: ChordClientsRefused
        expr: 'increase(chord_refused_clients_total[5m]) > 0'
        labels: {severity: now}
        annotations:
          summary: '{{ $labels.instance }} is refusing clients because it has too many connections'
          description: 'Shrink the connection pools of the applications, or raise the server''s open-file limit. See https://github.com/chordkv/chord/blob/main/docs/limits.md#connections-and-memory'
      - alert: ChordOverloaded
        expr: 'rate(chord_overloaded_seconds_total[2m]) > 0.5'
        for: 2m
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} is overloaded'
          description: 'Find the busiest clients and keys with chord top. Reduce their load, or add servers. See https://github.com/chordkv/chord/blob/main/docs/operations.md#overload'
      - alert: ChordSlowDisk
        expr: 'chord_store_strained == 1 and chord_store_writable == 1'
        for: 1m
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} has a slow disk'
          description: 'Check what else is using the disk. If nothing is, replace the disk. See https://github.com/chordkv/chord/blob/main/docs/operations.md#full-disk'
      - alert: ChordClockWrong
        expr: 'chord_clock_trusted == 0'
        for: 1m
        labels: {severity: now}
        annotations:
          summary: '{{ $labels.instance }} is rejecting writes because of clock skew'
          description: 'Synchronize the clocks with NTP. If they are correct now, wait, or stop the server and delete the file named clock in its data directory. See https://github.com/chordkv/chord/blob/main/docs/operations.md#clocks'
      - alert: ChordVersionsFromTheFuture
        expr: 'increase(chord_clock_ahead_refusals_total[10m]) > 0'
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }}, or a server that writes to it, has a skewed clock'
          description: 'Synchronize the clocks with NTP. If they are correct now, wait, or stop the server and delete the file named clock in its data directory. See https://github.com/chordkv/chord/blob/main/docs/operations.md#clocks'
      - alert: ChordClockOff
        expr: 'chord_clock_off_seconds != 0'
        for: 1m
        labels: {severity: soon}
        annotations:
          summary: 'The clock on {{ $labels.instance }} is off by {{ $value | humanizeDuration }}'
          description: 'Synchronize the clock with NTP. See https://github.com/chordkv/chord/blob/main/docs/operations.md#clocks'
      - alert: ChordNotReady
        expr: 'chord_ready == 0 and on (instance, job) chord_draining == 0 unless on (instance, job) chord_repair_arcs_comparing > 0'
        for: 5m
        labels: {severity: now}
        annotations:
          summary: '{{ $labels.instance }} has not joined its ring'
          description: 'Read the server log, which lists the addresses that the server tried and why each one failed. See https://github.com/chordkv/chord/blob/main/docs/operations.md#troubleshooting'
      - alert: ChordBug
        expr: 'increase(chord_violations_total[10m]) > 0 or increase(chord_rpc_panics_total[10m]) > 0 or increase(chord_door_panics_total[10m]) > 0 or (increase(chord_store_tree_errors_total[10m]) > 0 unless increase(chord_store_corrupt_reads_total[10m]) > 0)'
        labels: {severity: now}
        annotations:
          summary: '{{ $labels.instance }} has hit a bug or a malicious peer'
          description: 'Report a bug and attach the server log. See https://github.com/chordkv/chord/blob/main/docs/operations.md#alerts'
      - alert: ChordOtherRing
        expr: 'chord_other_ring_servers > 0'
        for: 1m
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} is in contact with servers of a different ring'
          description: 'Run chord doctor to see the addresses. Keep clients away from a second ring, and restart its servers with empty data directories and --join. See https://github.com/chordkv/chord/blob/main/docs/operations.md#a-second-ring'
      - alert: ChordProcessAway
        expr: 'max by (job) (chord_gossip_dead unless chord_peer_to_peer == 1) > 0'
        for: 1m
        labels: {severity: soon}
        annotations:
          summary: 'Servers not responding: {{ $value }}'
          description: 'Restart the server, or repair the network. If the server is permanently lost, run chord repair on each remaining server to re-replicate now. See https://github.com/chordkv/chord/blob/main/docs/operations.md#a-machine-is-lost'
      - alert: ChordCopiesWait
        expr: 'max by (job) (chord_repair_arcs_held) > 0'
        for: 1m
        labels: {severity: soon}
        annotations:
          summary: 'Some keys are under-replicated while the ring waits for a server to return'
          description: 'Restart the server, or repair the network. If the server is permanently lost, run chord repair on each remaining server to re-replicate now. See https://github.com/chordkv/chord/blob/main/docs/operations.md#a-machine-is-lost'
      - alert: ChordFewCopies
        expr: 'min by (instance, job) (chord_node_group_size) < on (instance, job) chord_replicas unless min by (instance, job) (chord_node_group_size) >= on (job) group_left () (clamp_min(max by (job) (chord_node_group_size), 2) and min by (job) (chord_peer_to_peer) == 1)'
        for: 15m
        labels: {severity: soon}
        annotations:
          summary: 'Some keys on {{ $labels.instance }} are under-replicated (replicas: {{ $value }})'
          description: 'Add servers. See https://github.com/chordkv/chord/blob/main/docs/deployment.md#starting-a-ring'
      - alert: ChordReplicaSetSmall
        expr: 'min by (job) (chord_replica_set_min_size) < max by (job) (chord_replicas) unless min by (job) (chord_replica_set_min_size) >= (clamp_min(max by (job) (chord_node_group_size), 2) and min by (job) (chord_peer_to_peer) == 1)'
        for: 5m
        labels: {severity: soon}
        annotations:
          summary: 'Some replica sets are too small (members: {{ $value }}) until a server has returned or joined, and has been filled'
          description: 'Add servers. See https://github.com/chordkv/chord/blob/main/docs/deployment.md#starting-a-ring'
      - alert: ChordSmallQuorum
        expr: '2 * chord_write_quorum <= chord_replicas'
        for: 1h
        labels: {severity: soon}
        annotations:
          summary: 'One server failure can lose a write that {{ $labels.instance }} acknowledged'
          description: 'Remove --write-quorum and --read-quorum, which default to a majority, and restart the servers one at a time. See https://github.com/chordkv/chord/blob/main/docs/configuration.md'
      - alert: ChordSettingsDiffer
        expr: 'count by (job, flag) (count by (job, flag, value) (chord_setting_info)) > 1'
        for: 15m
        labels: {severity: soon}
        annotations:
          summary: 'The servers have {{ $value }} different values of --{{ $labels.flag }}'
          description: 'Run chord doctor to see the values. Restart the servers that have the wrong value, one at a time. See https://github.com/chordkv/chord/blob/main/docs/configuration.md#settings-that-must-match'
      - alert: ChordRepairStuck
        expr: 'min by (instance, job) (chord_node_settled) == 0 and on (instance, job) delta(chord_repair_records_left[10m]) >= 0 unless on (job) chord_replica_left_seconds > 0'
        for: 10m
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} is out of sync with other replicas, and repair is making no progress'
          description: 'Run chord repair on that server to see which peer fails and why. See https://github.com/chordkv/chord/blob/main/docs/operations.md#troubleshooting'
      - alert: ChordLinkBridged
        expr: 'chord_indirect_links{state="bridged"} > 0'
        for: 1m
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} reaches some servers only through another server'
          description: 'Run chord doctor to see which link and direction are broken, then check the firewall rules and routes between those machines. See https://github.com/chordkv/chord/blob/main/docs/operations.md#network-faults'
      - alert: ChordComeAndGo
        expr: 'max by (job) (increase(chord_gossip_events_total{event="dead"}[10m])) > 3'
        labels: {severity: soon}
        annotations:
          summary: 'Servers are flapping: they repeatedly crash, hang or become unreachable'
          description: 'Check the network between the servers, then their CPU and disk load. See https://github.com/chordkv/chord/blob/main/docs/operations.md#alerts'
      - alert: ChordCopyStalled
        expr: 'max by (job, replica) (chord_replica_idle_seconds) >= 60'
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.replica }} is behind, and has made no progress for {{ $value | humanizeDuration }}'
          description: 'Run chord doctor to see the last error, and check that server''s disk, network and log. See https://github.com/chordkv/chord/blob/main/docs/operations.md#replicas-that-are-behind'
      - alert: ChordReplicaBehind
        expr: 'clamp_max(sum by (job, replica) (chord_replica_behind_share), 1) > 0'
        for: 2m
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.replica }} is behind for {{ $value | humanizePercentage }} of keys{{ range printf "sum(chord_replica_records_copied{job=%q,replica=%q}) > 0" $labels.job $labels.replica | query }}{{ with value . }}, {{ humanize . }} records copied{{ end }}{{ end }}{{ range printf "sum(chord_replica_records_left{job=%q,replica=%q}) > 0" $labels.job $labels.replica | query }}{{ with value . }}, {{ humanize . }} records to go{{ end }}{{ end }}{{ range printf "max(chord_replica_left_seconds{job=%q,replica=%q}) > 0" $labels.job $labels.replica | query }}{{ with value . }}, about {{ humanizeDuration . }} left{{ end }}{{ end }}'
          description: 'Start that server if it is down. Do not stop another server until it has caught up. See https://github.com/chordkv/chord/blob/main/docs/operations.md#replicas-that-are-behind'
      - alert: ChordHandoverSlow
        expr: 'chord_ownership_outgoing_share > 0'
        for: 15m
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} still owns {{ $value | humanizePercentage }} of keys that the ring assigns to other servers'
          description: 'Run chord doctor to see whether the new owner is still catching up. See https://github.com/chordkv/chord/blob/main/docs/operations.md#replicas-that-are-behind'
      - alert: ChordDiskCorrupts
        expr: 'increase(chord_store_corrupt_reads_total[1h]) > 0'
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} has read corrupt data from its disk'
          description: 'If it happens again, replace the disk. See https://github.com/chordkv/chord/blob/main/docs/operations.md#damaged-disk'
      - alert: ChordDiskFillsUp
        expr: 'chord_store_disk_bytes > 0 and predict_linear(chord_store_free_bytes[1h], 86400) < 67108864'
        for: 15m
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} will run out of disk space within a day'
          description: 'Free up or add space, or add a server. See https://github.com/chordkv/chord/blob/main/docs/operations.md#full-disk'
      - alert: ChordMemoryFillsUp
        expr: 'chord_store_memory_bytes > 0.9 * chord_store_memory_limit_bytes'
        for: 5m
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} is close to its memory limit'
          description: 'Free up or add space, or add a server. See https://github.com/chordkv/chord/blob/main/docs/operations.md#full-disk'
      - alert: ChordLossUnacknowledged
        expr: 'max by (job) (chord_unacknowledged_losses) > 0'
        labels: {severity: soon}
        annotations:
          summary: 'The ring has given up on some replicas, and may have lost writes'
          description: 'Write the affected keys again if you need them, and then run chord recover --acknowledge-loss. See https://github.com/chordkv/chord/blob/main/docs/operations.md#past-losses'
      - alert: ChordReplayStuck
        expr: 'chord_replaying_records > 0'
        for: 1h
        labels: {severity: soon}
        annotations:
          summary: '{{ $labels.instance }} has not finished giving its records back'
          description: 'Keep the peer running. If the finding stays, remove the cause that it names. See https://github.com/chordkv/chord/blob/main/docs/peer-to-peer.md#the-promise'
      - alert: ChordDraining
        expr: 'chord_draining == 1'
        for: 1h
        labels: {severity: note}
        annotations:
          summary: '{{ $labels.instance }} has been drained for an hour'
          description: 'Run chord drain --undo on that server to accept clients again. See https://github.com/chordkv/chord/blob/main/docs/operations.md#is-the-ring-well'
      - alert: ChordUnwatched
        expr: 'chord_missed_drills >= 2'
        labels: {severity: note}
        annotations:
          summary: 'The self-check is not working for {{ $labels.instance }}'
          description: 'Upgrade any servers that are too old to run the check. If there are none, report a bug and attach the server log. See https://github.com/chordkv/chord/blob/main/docs/operations.md#wrong-answers'
      - alert: ChordVersionsDiffer
        expr: 'count by (job) (count by (job, version) (chord_build_info)) > 1'
        for: 1h
        labels: {severity: note}
        annotations:
          summary: 'The ring is running {{ $value }} different versions'
          description: 'Restart the servers that differ, one at a time, with the same version. See https://github.com/chordkv/chord/blob/main/docs/upgrading.md'
      - alert: ChordSnapshotOverdue
        expr: 'time() - (max by (job) (chord_last_snapshot_timestamp_seconds) > 0) > 30 * 3600'
        for: 5m
        labels: {severity: soon}
        annotations:
          summary: 'The last snapshot of the ring is {{ $value | humanizeDuration }} old'
          description: 'Check the job that runs chord snapshot save. See https://github.com/chordkv/chord/blob/main/docs/backup.md#monitoring-snapshots'
