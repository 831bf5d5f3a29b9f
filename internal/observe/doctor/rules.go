package doctor

// Rule describes one kind of problem. The findings, the alerts in deploy/prometheus and the table of findings in the
// documentation are all generated from the rules.
type Rule struct {
	ID       string
	Severity Severity
	Sentence string // the report's headline if this is the worst finding; defaults to Finding.What
	Means    string // description for the documentation, in Markdown
	Do       string // remedy for the alerts, which drop the backticks
	Section  string // page and anchor that explain the problem, relative to Docs
	Alerts   []Alert

	find func(*exam) []Finding
}

// Alert is a Prometheus alerting rule.
type Alert struct {
	Name     string
	Severity Severity // defaults to the Rule's severity
	Expr     string
	For      string // how long Expr must hold; empty fires immediately
	Summary  string // a Prometheus template
}

// networkFaults is the section about partitions and broken links.
const networkFaults = "operations.md#network-faults"

// zonesSection is the section about zones.
const zonesSection = "deployment.md#zones"

// behindSection is the section about replicas that are not in sync.
const behindSection = "operations.md#replicas-that-are-behind"

// ofReplica returns a Prometheus template that expands to text if a metric is above 0 for the alert's replica. In text,
// the dot is the metric's value, aggregated over the owners.
func ofReplica(aggregate, metric, text string) string {
	query := aggregate + "(" + metric + "{job=%q,replica=%q}) > 0"
	return `{{ range printf "` + query + `" $labels.job $labels.replica | query }}{{ with value . }}` + text + "{{ end }}{{ end }}"
}

// Rules returns all rules. Findings of equal severity are reported in this order.
func Rules() []Rule {
	return []Rule{
		{
			ID: "old-secret", Severity: Now, find: oldSecret,
			Means:   "A server is cut off, and may have missed a replacement of the ring secret.",
			Do:      "Replace its secret too, and start it with a new token.",
			Section: "peer-reference.md#a-stolen-machine",
		},
		{
			ID: "offline", Severity: Now, find: worksOffline,
			Means:   "A peer has no quorum. It serves its own copy, and keeps its writes until it reaches the others.",
			Do:      "Connect the peer to the missing peers, or start them. If they are permanently lost, run `chord recover`.",
			Section: offlineSection,
		},
		{
			ID: "no-relay", Severity: Now, find: noRelay,
			Means:   "A peer accepts no connections, and no other peer relays for it.",
			Do:      "Start a peer that accepts connections, or repair the network.",
			Section: natSection,
		},
		{
			ID: "closed", Severity: Now, find: closed,
			Means:   "Some keys are unavailable because a majority of their replicas is not responding.",
			Do:      "Run `chord doctor`, because a server that is cut off also reports this while the other servers still serve the keys. Start the missing servers with their data, or repair the network.",
			Section: "operations.md#closed-keys",
			Alerts: []Alert{{
				Name: "ChordKeysClosed", Expr: "sum by (job) (chord_node_closed_share) > 0", For: "30s",
				Summary: "Quorum lost: {{ $value | humanizePercentage }} of keys are unavailable",
			}},
		},
		{
			ID: "isolated", Severity: Now, find: isolated,
			Means:   "A server is cut off from the others, cannot open connections, or accepts none. It cannot serve its clients.",
			Do:      "Run `chord doctor` to see which server and direction are affected, then check that machine's firewall rules and routes.",
			Section: networkFaults,
			Alerts: []Alert{{
				Name: "ChordOneWayNetwork", Expr: "sum by (job) (chord_indirect_links{state=\"refused\"}) > 0", For: "1m",
				Summary: "Some servers can connect to others in only one direction",
			}},
		},
		{
			ID: "partition", Severity: Now, find: partitioned,
			Means:   "Running servers cannot reach each other, neither directly nor through another server.",
			Do:      "Repair the network between the servers.",
			Section: networkFaults,
		},
		{
			ID: "split", Severity: Now, find: split,
			Means:   "The servers form several rings, each of which claims all keys.",
			Do:      "Run `chord doctor` to see whether the network is partitioned. The rings merge when the servers can reach each other.",
			Section: networkFaults,
			Alerts: []Alert{{
				Name: "ChordRingSplit", Expr: "sum by (job) (chord_node_arc_share) > 1.5", For: "1m",
				Summary: "The ring is split: its virtual nodes own {{ $value | humanizePercentage }} of the keys in total",
			}},
		},
		{
			ID: "no-owner", Severity: Now, find: noOwner,
			Means:   "Some keys are unavailable until their new owner, or a replica that their quorum needs, has received the records.",
			Do:      "Run `chord doctor` to see the progress, and start any servers that are down.",
			Section: behindSection,
			Alerts: []Alert{{
				Name: "ChordKeysWithoutOwner", Expr: "chord_ownership_vacant_share > 0", For: "30s",
				Summary: "{{ $value | humanizePercentage }} of keys are unavailable until {{ $labels.instance }} has finished an election or a copy",
			}},
		},
		{
			ID: "restoring", Severity: Now, find: restoring,
			Means:   "The ring refuses clients, because a restore or a bulk import is running or was interrupted.",
			Do:      "Wait for `chord snapshot restore` or `chord import --bulk` to finish. If it was interrupted, run it again with the same input.",
			Section: "backup.md#restoring-the-ring",
			Alerts: []Alert{{
				Name: "ChordRestoreUnfinished", Expr: "max by (job) (chord_restoring) == 1", For: "5m",
				Summary: "The ring refuses clients until a restore or a bulk import is complete",
			}},
		},
		{
			ID: "lost", Severity: Now, find: lost,
			Sentence: "Some keys cannot be read.",
			Means:    "A server found corrupt records, and no other replica has restored them.",
			Do:       "Start any servers that are down. If keys stay unavailable, `chord doctor` shows how to recover them.",
			Section:  "operations.md#damaged-disk",
			Alerts: []Alert{{
				Name: "ChordLostRecords", Expr: "chord_store_lost_stretches > 0", For: "5m",
				Summary: "{{ $labels.instance }} found corrupt records that have not been restored",
			}},
		},
		{
			ID: "deleted-files", Severity: Now, find: deletedFiles,
			Means:   "Files of a running server were deleted, so its next start may fail.",
			Do:      "If no other server has its keys, export them before the server stops.",
			Section: "operations.md#damaged-disk",
		},
		{
			ID: "corrupt-collection", Severity: Now, find: corruptCollections,
			Sentence: "Some collections cannot be read.",
			Means:    "Pages of a large hash, list, set, sorted set or stream are missing or out of date. The dashboard does not check this.",
			Do:       "Delete the keys, then re-create them or import them from an earlier export.",
			Section:  "operations.md#damaged-collections",
		},
		{
			ID: "wrong-answer", Severity: Now, find: wrongAnswer,
			Means:   "The self-check found a wrong response, such as a stale read or a lost update.",
			Do:      "Report a bug with the history file that `chord doctor` names, then move the file. If one server returned all the wrong responses, stop that server.",
			Section: "operations.md#wrong-answers",
			Alerts: []Alert{{
				Name: "ChordWrongAnswer", Expr: "increase(chord_wrong_answers_total[1h]) > 0",
				Summary: "{{ $labels.instance }} detected an inconsistent response",
			}},
		},
		{
			ID: "store-refuses", Severity: Now, find: storeRefuses,
			Means:   "A server's disk or [in-memory store](" + fullMemory + ") is full.",
			Do:      "Free up or add space, or add a server.",
			Section: "operations.md#full-disk",
			Alerts: []Alert{{
				Name: "ChordStoreRefusesWrites", Expr: "chord_store_writable == 0", For: "1m",
				Summary: "{{ $labels.instance }} is out of space, so its writes go to other servers or are rejected",
			}},
		},
		{
			ID: "connections", Severity: Now, find: tooManyConnections,
			Means:   "A server has reached its limit on client connections, or has refused a client in the last minute.",
			Do:      "Shrink the connection pools of the applications, or raise the server's open-file limit.",
			Section: "limits.md#connections-and-memory",
			Alerts: []Alert{{
				Name: "ChordClientsRefused", Expr: "increase(chord_refused_clients_total[5m]) > 0",
				Summary: "{{ $labels.instance }} is refusing clients because it has too many connections",
			}},
		},
		{
			ID: "overloaded", Severity: Soon, find: overloaded,
			Means:   "Clients send requests faster than the ring executes them, so requests wait or are refused.",
			Do:      "Find the busiest clients and keys with `chord top`. Reduce their load, or add servers.",
			Section: "operations.md#overload",
			Alerts: []Alert{{
				Name: "ChordOverloaded", Expr: "rate(chord_overloaded_seconds_total[2m]) > 0.5", For: "2m",
				Summary: "{{ $labels.instance }} is overloaded",
			}},
		},
		{
			ID: "slow-disk", Severity: Soon, find: slowStore,
			Means:   "A server's disk is so slow that other servers handle its writes.",
			Do:      "Check what else is using the disk. If nothing is, replace the disk.",
			Section: "operations.md#full-disk",
			Alerts: []Alert{{
				Name: "ChordSlowDisk", Expr: "chord_store_strained == 1 and chord_store_writable == 1", For: "1m",
				Summary: "{{ $labels.instance }} has a slow disk",
			}},
		},
		{
			ID: "short-of-cpu", Severity: Soon, find: shortOfCPU,
			Means:   "A server gets so little CPU time that other servers own its keys.",
			Do:      "Raise the server's CPU limit, or move other work off its machine.",
			Section: "sizing.md#cpu",
		},
		{
			ID: "clock", Severity: Now, find: clock,
			Means:   "A server rejects writes because clocks disagree or were set back.",
			Do:      "Synchronize the clocks with NTP. If they are correct now, wait, or stop the server and delete the file named `clock` in its data directory.",
			Section: "operations.md#clocks",
			Alerts: []Alert{{
				Name: "ChordClockWrong", Expr: "chord_clock_trusted == 0", For: "1m",
				Summary: "{{ $labels.instance }} is rejecting writes because of clock skew",
			}, {
				Name: "ChordVersionsFromTheFuture", Severity: Soon, Expr: "increase(chord_clock_ahead_refusals_total[10m]) > 0",
				Summary: "{{ $labels.instance }}, or a server that writes to it, has a skewed clock",
			}},
		},
		{
			ID: "clock-off", Severity: Soon, find: clockOff,
			Means:   "A server's clock is skewed, so it uses the other servers' time.",
			Do:      "Synchronize the clock with NTP.",
			Section: "operations.md#clocks",
			Alerts: []Alert{{
				Name: "ChordClockOff", Expr: "chord_clock_off_seconds != 0", For: "1m",
				Summary: "The clock on {{ $labels.instance }} is off by {{ $value | humanizeDuration }}",
			}},
		},
		{
			ID: "not-joined", Severity: Now, find: notJoined,
			Means:   "A server has not joined the ring after a minute, or after 10 s if no server is serving clients.",
			Do:      "Read the server log, which lists the addresses that the server tried and why each one failed.",
			Section: "operations.md#troubleshooting",
			Alerts: []Alert{{
				Name: "ChordNotReady", For: "5m",
				Expr:    "chord_ready == 0 and on (instance, job) chord_draining == 0 unless on (instance, job) chord_repair_arcs_comparing > 0",
				Summary: "{{ $labels.instance }} has not joined its ring",
			}},
		},
		{
			ID: "bug", Severity: Now, find: bug,
			Means:   "A server has hit a bug or a malicious peer.",
			Do:      "Report a bug and attach the server log.",
			Section: "operations.md#alerts",
			Alerts: []Alert{{
				Name: "ChordBug",
				Expr: "increase(chord_violations_total[10m]) > 0 or increase(chord_rpc_panics_total[10m]) > 0 or increase(chord_door_panics_total[10m]) > 0 " +
					"or (increase(chord_store_tree_errors_total[10m]) > 0 unless increase(chord_store_corrupt_reads_total[10m]) > 0)",
				Summary: "{{ $labels.instance }} has hit a bug or a malicious peer",
			}},
		},
		{
			ID: "other-ring", Severity: Soon, find: secondRing,
			Means:   "A server mistakes a server of another ring for a member of its own ring. One of them may have lost its disk and created a second, empty ring.",
			Do:      "Run `chord doctor` to see the addresses. Keep clients away from a second ring, and restart its servers with empty data directories and `--join`.",
			Section: "operations.md#a-second-ring",
			Alerts: []Alert{{
				Name: "ChordOtherRing", Expr: "chord_other_ring_servers > 0", For: "1m",
				Summary: "{{ $labels.instance }} is in contact with servers of a different ring",
			}},
		},
		{
			ID: "away", Severity: Soon, find: away,
			Means:   "A server is not responding, and its keys are under-replicated.",
			Do:      "Restart the server, or repair the network. If the server is permanently lost, run `chord repair` on each remaining server to re-replicate now.",
			Section: "operations.md#a-machine-is-lost",
			Alerts: []Alert{{
				Name: "ChordProcessAway", Expr: "max by (job) (chord_gossip_dead unless chord_peer_to_peer == 1) > 0", For: "1m",
				Summary: "Servers not responding: {{ $value }}",
			}, {
				Name: "ChordCopiesWait", Expr: "max by (job) (chord_repair_arcs_held) > 0", For: "1m",
				Summary: "Some keys are under-replicated while the ring waits for a server to return",
			}},
		},
		{
			ID: "few-copies", Severity: Soon, find: fewCopies,
			Means:   "Some keys have fewer replicas than `--replicas`, usually because the ring has too few servers. This is only a note if each peer of a peer-to-peer ring has every key.",
			Do:      "Add servers.",
			Section: "deployment.md#starting-a-ring",
			Alerts: []Alert{{
				Name: "ChordFewCopies", For: "15m",
				Expr: "min by (instance, job) (chord_node_group_size) < on (instance, job) chord_replicas" +
					" unless min by (instance, job) (chord_node_group_size) >= on (job) group_left () " + allPeers,
				Summary: "Some keys on {{ $labels.instance }} are under-replicated (replicas: {{ $value }})",
			}, {
				Name: "ChordReplicaSetSmall", For: "5m",
				Expr:    "min by (job) (chord_replica_set_min_size) < max by (job) (chord_replicas) unless min by (job) (chord_replica_set_min_size) >= " + allPeers,
				Summary: "Some replica sets are too small (members: {{ $value }}) until a server has returned or joined, and has been filled",
			}},
		},
		{
			ID: "lost-zone", Severity: Soon, find: lostZone,
			Means:   "No server of a zone is responding. This is only a note if the ring would survive the loss of another zone.",
			Do:      "Restart the zone's servers, or add servers in a new zone.",
			Section: zonesSection,
		},
		{
			ID: "no-zone", Severity: Soon, find: noZone,
			Means:   "Some servers have a `--zone`, and others have none.",
			Do:      "Restart the servers without a zone, one at a time, with `--zone`.",
			Section: zonesSection,
		},
		{
			ID: "few-zones", Severity: Soon, find: fewZones,
			Means:   "The ring has several zones, but too few to keep a quorum when one of them is lost.",
			Do:      "Add servers in another zone.",
			Section: zonesSection,
		},
		{
			ID: "small-quorums", Severity: Soon, find: smallQuorums,
			Means:   "`--write-quorum` or `--read-quorum` is not a majority of `--replicas`, so writes can be lost or reads can be stale.",
			Do:      "Remove `--write-quorum` and `--read-quorum`, which default to a majority, and restart the servers one at a time.",
			Section: "configuration.md",
			Alerts: []Alert{{
				Name: "ChordSmallQuorum", Expr: "2 * chord_write_quorum <= chord_replicas", For: "1h",
				Summary: "One server failure can lose a write that {{ $labels.instance }} acknowledged",
			}},
		},
		{
			ID: "settings", Severity: Soon, find: unequalSettings,
			Means:   "Servers differ in a setting that must match. That is expected only during a rolling restart that changes the setting.",
			Do:      "Run `chord doctor` to see the values. Restart the servers that have the wrong value, one at a time.",
			Section: "configuration.md#settings-that-must-match",
			Alerts: []Alert{{
				Name: "ChordSettingsDiffer", Expr: "count by (job, flag) (count by (job, flag, value) (chord_setting_info)) > 1", For: "15m",
				Summary: "The servers have {{ $value }} different values of --{{ $labels.flag }}",
			}},
		},
		{
			ID: "stuck", Severity: Soon, find: stuck,
			Means:   "Replicas are out of sync, and repair has made no progress for ten minutes.",
			Do:      "Run `chord repair` on that server to see which peer fails and why.",
			Section: "operations.md#troubleshooting",
			Alerts: []Alert{{
				Name: "ChordRepairStuck", For: "10m",
				Expr: "min by (instance, job) (chord_node_settled) == 0 and on (instance, job) delta(chord_repair_records_left[10m]) >= 0 " +
					"unless on (job) chord_replica_left_seconds > 0",
				Summary: "{{ $labels.instance }} is out of sync with other replicas, and repair is making no progress",
			}},
		},
		{
			ID: "bridged", Severity: Soon, find: bridged,
			Means:   "A link between two servers is broken, and its traffic passes through a third server.",
			Do:      "Run `chord doctor` to see which link and direction are broken, then check the firewall rules and routes between those machines.",
			Section: networkFaults,
			Alerts: []Alert{{
				Name: "ChordLinkBridged", Expr: "chord_indirect_links{state=\"bridged\"} > 0", For: "1m",
				Summary: "{{ $labels.instance }} reaches some servers only through another server",
			}},
		},
		{
			ID: "cut", Severity: Soon, find: cut,
			Means:   "Servers are flapping, or calls from one server to another keep failing.",
			Do:      "Check the network between the servers, then their CPU and disk load.",
			Section: "operations.md#alerts",
			Alerts: []Alert{{
				Name: "ChordComeAndGo", Expr: "max by (job) (increase(chord_gossip_events_total{event=\"dead\"}[10m])) > 3",
				Summary: "Servers are flapping: they repeatedly crash, hang or become unreachable",
			}},
		},
		{
			ID: "stalled", Severity: Soon, find: stalled,
			Means:   "A running server is behind, and the copy to it has not advanced for a minute.",
			Do:      "Run `chord doctor` to see the last error, and check that server's disk, network and log.",
			Section: behindSection,
			Alerts: []Alert{{
				Name: "ChordCopyStalled", Expr: "max by (job, replica) (chord_replica_idle_seconds) >= 60",
				Summary: "{{ $labels.replica }} is behind, and has made no progress for {{ $value | humanizeDuration }}",
			}},
		},
		{
			ID: "behind", Severity: Soon, find: behind,
			Means:   "A server's replicas have missed writes, are being filled, or have not been compared yet.",
			Do:      "Start that server if it is down. Do not stop another server until it has caught up.",
			Section: behindSection,
			Alerts: []Alert{{
				Name: "ChordReplicaBehind", Expr: "clamp_max(sum by (job, replica) (chord_replica_behind_share), 1) > 0", For: "2m",
				Summary: "{{ $labels.replica }} is behind for {{ $value | humanizePercentage }} of keys" +
					ofReplica("sum", "chord_replica_records_copied", ", {{ humanize . }} records copied") +
					ofReplica("sum", "chord_replica_records_left", ", {{ humanize . }} records to go") +
					ofReplica("max", "chord_replica_left_seconds", ", about {{ humanizeDuration . }} left"),
			}},
		},
		{
			ID: "handover", Severity: Soon, find: handover,
			Means:   "Some keys are not yet owned by the server that the ring assigns them to.",
			Do:      "Run `chord doctor` to see whether the new owner is still catching up.",
			Section: behindSection,
			Alerts: []Alert{{
				Name: "ChordHandoverSlow", Expr: "chord_ownership_outgoing_share > 0", For: "15m",
				Summary: "{{ $labels.instance }} still owns {{ $value | humanizePercentage }} of keys that the ring assigns to other servers",
			}},
		},
		{
			ID: "corrupt", Severity: Soon, find: corrupt,
			Means:   "A disk returned corrupt data. The server restores such records from other replicas.",
			Do:      "If it happens again, replace the disk.",
			Section: "operations.md#damaged-disk",
			Alerts: []Alert{{
				Name: "ChordDiskCorrupts", Expr: "increase(chord_store_corrupt_reads_total[1h]) > 0",
				Summary: "{{ $labels.instance }} has read corrupt data from its disk",
			}},
		},
		{
			ID: "disk-errors", Severity: Soon, find: diskErrors,
			Means:   "A server's reads, flushes or compactions have failed repeatedly, most recently within five minutes.",
			Do:      "Fix the cause of the error, or replace the disk.",
			Section: "operations.md#damaged-disk",
		},
		{
			ID: "space", Severity: Soon, find: space,
			Means:   "A server's disk or [in-memory store](" + fullMemory + ") is nearly full, or its disk will be full within a day.",
			Do:      "Free up or add space, or add a server.",
			Section: "operations.md#full-disk",
			Alerts: []Alert{{
				Name: "ChordDiskFillsUp", For: "15m",
				Expr:    "chord_store_disk_bytes > 0 and predict_linear(chord_store_free_bytes[1h], 86400) < 67108864",
				Summary: "{{ $labels.instance }} will run out of disk space within a day",
			}, {
				Name: "ChordMemoryFillsUp", Expr: "chord_store_memory_bytes > 0.9 * chord_store_memory_limit_bytes", For: "5m",
				Summary: "{{ $labels.instance }} is close to its memory limit",
			}},
		},
		{
			ID: "forced", Severity: Soon, find: forcedElections,
			Means:   "The ring has given up on a majority of some keys' replicas, which can lose writes. In a cache, this is only a note.",
			Do:      "Write the affected keys again if you need them, and then run `chord recover --acknowledge-loss`.",
			Section: "operations.md#past-losses",
			Alerts: []Alert{{
				Name: "ChordLossUnacknowledged", Expr: "max by (job) (chord_unacknowledged_losses) > 0",
				Summary: "The ring has given up on some replicas, and may have lost writes",
			}},
		},
		{
			ID: "offline-writes", Severity: Soon, find: offlineWrites,
			Means:   "A peer no longer works offline, but has writes that the ring lacks.",
			Do:      "Keep the peer running. If the finding stays, remove the cause that it names.",
			Section: offlineSection,
		},
		{
			ID: "replaying", Severity: Soon, find: replaying,
			Means:   "A peer has returned, and is giving its records back to the ring.",
			Do:      "Keep the peer running. If the finding stays, remove the cause that it names.",
			Section: "peer-to-peer.md#the-promise",
			Alerts: []Alert{{
				Name: "ChordReplayStuck", Expr: "chord_replaying_records > 0", For: "1h",
				Summary: "{{ $labels.instance }} has not finished giving its records back",
			}},
		},
		{
			ID: "sole-relay", Severity: Soon, find: soleRelay,
			Means:   "Some peers accept no connections, and depend on a single relay.",
			Do:      "Keep the relay running, or make a second peer reachable.",
			Section: natSection,
		},
		{
			ID: "relayed", Severity: Note, find: relayed,
			Means:   "Some peers accept no connections, and have several relays.",
			Do:      "Keep at least one relay of each peer running.",
			Section: natSection,
		},
		{
			ID: "set-aside", Severity: Note, find: setAside,
			Means:   "A server has returned after the ring gave up on its replicas, and has set their records aside.",
			Do:      "Export the records if you need them, and then discard them.",
			Section: "operations.md#records-that-are-set-aside",
		},
		{
			ID: "draining", Severity: Note, find: draining,
			Means:   "An operator has drained a server, so it rejects clients.",
			Do:      "Run `chord drain --undo` on that server to accept clients again.",
			Section: "operations.md#is-the-ring-well",
			Alerts: []Alert{{
				Name: "ChordDraining", Expr: "chord_draining == 1", For: "1h",
				Summary: "{{ $labels.instance }} has been drained for an hour",
			}},
		},
		{
			ID: "unwatched", Severity: Note, find: unwatched,
			Means:   "The self-check is not working.",
			Do:      "Upgrade any servers that are too old to run the check. If there are none, report a bug and attach the server log.",
			Section: "operations.md#wrong-answers",
			Alerts: []Alert{{
				Name: "ChordUnwatched", Expr: "chord_missed_drills >= 2",
				Summary: "The self-check is not working for {{ $labels.instance }}",
			}},
		},
		{
			ID: "silent", Severity: Note, find: silent,
			Means:   "A server is alive according to gossip but does not report its status.",
			Do:      "Upgrade the server, or query it from its own machine.",
			Section: "upgrading.md",
		},
		{
			ID: "mixed", Severity: Note, find: mixedVersions,
			Means:   "Servers have different versions.",
			Do:      "Restart the servers that differ, one at a time, with the same version.",
			Section: "upgrading.md",
			Alerts: []Alert{{
				Name: "ChordVersionsDiffer", Expr: "count by (job) (count by (job, version) (chord_build_info)) > 1", For: "1h",
				Summary: "The ring is running {{ $value }} different versions",
			}},
		},
		{
			ID: "uneven-zones", Severity: Note, find: unevenZones,
			Means:   "One zone has at least 1.5 times as many servers as another, so the servers of the smaller zone store more data.",
			Do:      "Add servers to the smallest zone.",
			Section: "sizing.md#with-zones",
		},
		{
			ID: "gone", Severity: Note, find: gone,
			Means:   "A server is still not responding, but its keys are fully replicated on other servers.",
			Do:      "Restart or replace the server. The finding disappears after an hour.",
			Section: "operations.md#a-machine-is-lost",
		},
	}
}
