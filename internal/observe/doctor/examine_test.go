package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
)

const now = Time(1766375531042)

func ago(d time.Duration) Time { return now - Time(d.Milliseconds()) }

// five is a ring without troubles, of processes that were started by hand.
func five() View {
	v := View{At: now, Gossip: true}
	for i := range 5 {
		v.Processes = append(v.Processes, Process{
			ID: fmt.Sprint("id", i+1), Addr: fmt.Sprintf("10.0.0.%d:7400", i+1), State: Alive, Since: ago(time.Hour), Seen: ago(time.Second),
			Run:     Run{Command: fmt.Sprintf("cd / && chordd --data /data%d", i+1), PID: 100 + i},
			Version: "1", Started: ago(time.Hour), Ready: true, Replicas: 3, WriteQuorum: 2, ReadQuorum: 2, Group: 3,
			Store: "pebble", DiskBytes: 1 << 30, FreeBytes: 100 << 30, FreeBytesHourAgo: 100 << 30, Gossip: &Gossip{Members: 5}, Repair: Repair{Progress: now},
		})
	}
	return v
}

// die has the fourth process gone, and its neighbors wait for it.
func die(v *View, state State) *Process {
	gone := &v.Processes[3]
	gone.State, gone.Since, gone.Error = state, ago(20*time.Second), "connection refused"
	for i := range 3 {
		v.Processes[i].Repair.Held, v.Processes[i].Repair.HeldMS = 2, 580_000
	}
	return gone
}

func TestExamine(t *testing.T) {
	for _, c := range []struct {
		name     string
		change   func(v *View)
		sentence string
		findings string // id severity process: command, one a line
		why      string // what the first says, among other things
	}{
		{"well", func(*View) {}, "The ring is healthy.", "", ""},
		{"nobody", func(v *View) { v.Processes = nil }, "No server has reported its status yet.", "", ""},
		{"alone", func(v *View) {
			v.Processes = v.Processes[:1]
			v.Processes[0].Alone, v.Processes[0].Group = true, 1
		}, "The ring is healthy.", "", ""},
		{
			"dead", func(v *View) { die(v, Dead) }, "One server is not responding. No data has been lost.",
			"away soon id4: cd / && chordd --data /data4; for p in 10.0.0.1:7400 10.0.0.2:7400 10.0.0.3:7400; do chord repair --server \"$p\"; done", "the network may be partitioned",
		},
		{
			"hangs", func(v *View) { die(v, Dead).Hangs = true }, "One server is not responding. No data has been lost.",
			"away soon id4: kill -9 103; sleep 1; cd / && chordd --data /data4; for p in 10.0.0.1:7400 10.0.0.2:7400 10.0.0.3:7400; do chord repair --server \"$p\"; done", "it may be paused",
		},
		{
			"stopped", func(v *View) { die(v, Stopped) }, "One server is not responding. No data has been lost.",
			"away soon id4: cd / && chordd --data /data4; for p in 10.0.0.1:7400 10.0.0.2:7400 10.0.0.3:7400; do chord repair --server \"$p\"; done", "announced its shutdown",
		},
		{"a unit of systemd hangs", func(v *View) {
			p := die(v, Dead)
			p.Hangs, p.Run = true, Run{Command: "sudo systemctl restart chordd.service"}
			v.Processes[1].Repair.Held, v.Processes[2].Repair.Held = 0, 0
		}, "One server is not responding. No data has been lost.", "away soon id4: sudo systemctl restart chordd.service; chord repair --server 10.0.0.1:7400", ""},
		{"just died", func(v *View) {
			v.Processes[3].State, v.Processes[3].Since = Dead, ago(time.Second)
		}, "One server is not responding. No data has been lost.", "away soon id4: cd / && chordd --data /data4", ""},
		{"gossip does not know yet", func(v *View) {
			v.Processes[3].Hangs, v.Processes[3].Error = true, "deadline exceeded"
		}, "One server is not responding. No data has been lost.", "away soon id4: kill -9 103; sleep 1; cd / && chordd --data /data4", ""},
		{"a slow answer", func(v *View) { v.Processes[3].Error = "deadline exceeded" }, "The ring is healthy.", "", ""},
		{"an older version", func(v *View) {
			v.Processes[3].Seen, v.Processes[3].Error = 0, "of another version"
		}, "The ring's health is unconfirmed.", "silent note id4: chord status --server 10.0.0.4:7400", "of another version"},
		{"copied again", func(v *View) {
			v.Processes[3].State, v.Processes[3].Since = Dead, ago(time.Minute)
		}, "The ring is healthy.", "gone note id4: cd / && chordd --data /data4", "fully replicated"},
		{"another in its place", func(v *View) {
			die(v, Dead)
			v.Processes[4].Addr = v.Processes[3].Addr
		}, "Some keys are under-replicated.", `few-copies soon : for p in 10.0.0.1:7400 10.0.0.2:7400 10.0.0.3:7400; do chord repair --server "$p"; done`, "starts in 10 minutes"},
		{"left", func(v *View) { v.Processes[3].State = Left }, "The ring is healthy.", "", ""},
		{
			"two dead", func(v *View) {
				die(v, Dead)
				v.Processes[4].State, v.Processes[4].Since, v.Processes[4].Run = Dead, ago(20*time.Second), Run{}
			}, "2 servers are not responding.",
			"away soon id4: cd / && chordd --data /data4; for p in 10.0.0.1:7400 10.0.0.2:7400 10.0.0.3:7400; do chord repair --server \"$p\"; done\n" +
				"away soon id5: ; for p in 10.0.0.1:7400 10.0.0.2:7400 10.0.0.3:7400; do chord repair --server \"$p\"; done", "",
		},
		{
			"closed", func(v *View) {
				for i := range v.Processes {
					if i > 2 {
						v.Processes[i].State, v.Processes[i].Since, v.Processes[i].Absent = Dead, ago(time.Hour), true
					}
				}
				v.Processes[0].Closed = []Closed{{Share: 0.1, Keep: []string{"a", "b", "c"}, Missed: []string{"10.0.0.5:7400", "10.0.0.4:7400"}}, {After: "40", Share: 0.02, Keep: []string{"a"}, Missed: []string{"10.0.0.4:7400"}}}
				v.Processes[2].Closed = []Closed{{After: "80", Share: 0.005, Keep: []string{"a"}, Missed: []string{"10.0.0.4:7400"}}}
			}, "Quorum lost: 12.5% of keys are unavailable.",
			"closed now : cd / && chordd --data /data4; cd / && chordd --data /data5; chord recover --server 10.0.0.1:7400", "no response from 10.0.0.4:7400, 10.0.0.5:7400",
		},
		{"closed by a disk that was lost", func(v *View) {
			v.Processes[0].Closed = []Closed{{Share: 1, Keep: []string{"a"}, Missed: []string{"10.0.0.2:7400", "10.0.0.3:7400"}}}
		}, "Quorum lost: all keys are unavailable.", "closed now : ; ; chord recover --server 10.0.0.1:7400", ""},
		{"closed before all ranges have noticed", func(v *View) {
			v.Processes = v.Processes[:1]
			v.Processes[0].Closed = []Closed{{Share: 0.8, Keep: []string{"a", "b", "c"}, Missed: []string{"10.0.0.2:7400", "10.0.0.3:7400"}}}
		}, "Quorum lost: at least 80.0% of keys are unavailable.", "closed now : ; ; ", ""},
		{"closed by corruption", func(v *View) {
			v.Processes[0].Closed = []Closed{{Share: 0.1, Keep: []string{"10.0.0.1:7400"}, Damaged: []string{"10.0.0.1:7400"}}}
		}, "Quorum lost: 10.0% of keys are unavailable.", "closed now : chord recover --server 10.0.0.1:7400", "corrupt disk blocks on 10.0.0.1:7400"},
		{"closed, and nobody knows who keeps it", func(v *View) {
			v.Processes[0].Closed = []Closed{{Share: 1e-9}}
		}, "Quorum lost: less than 0.1% of keys are unavailable.", "closed now : ", "no responding server knows"},
		{"all have to take part", func(v *View) {
			for i := range v.Processes {
				v.Processes[i].WriteQuorum = 3
			}
			die(v, Dead)
		}, "One server is not responding. No data has been lost.", "away now id4: cd / && chordd --data /data4; for p in 10.0.0.1:7400 10.0.0.2:7400 10.0.0.3:7400; do chord repair --server \"$p\"; done", "some keys are rejected"},
		{"nobody in its place", func(v *View) {
			v.Processes = v.Processes[2:]
			v.Processes[0].Group, v.Processes[2].Group = 2, 2
			v.Processes[1].State, v.Processes[1].Since = Dead, ago(time.Hour)
		}, "One server is not responding. No data has been lost.", "away soon id4: cd / && chordd --data /data4; ", ""},
		{"full disk", func(v *View) { v.Processes[1].StoreError = "no space left" }, "10.0.0.2:7400 is out of space.", "store-refuses now id2: ", "no space left; other servers handle its writes"},
		{"two full disks", func(v *View) {
			v.Processes[1].StoreError, v.Processes[2].StoreError = "no space left", "no space left"
		}, "10.0.0.2:7400 is rejecting writes.", "store-refuses now id2: \nstore-refuses now id3: ", "no space left"},
		{"unfinished restore", func(v *View) {
			v.Processes[1].Restoring, v.Processes[2].Restoring = true, true
		}, "The ring is being restored from a snapshot.", "restoring now : ", "refused by 10.0.0.2:7400"},
		{"connections to spare", func(v *View) { v.Processes[1].Connections = Connections{Open: 99, Limit: 100} }, "The ring is healthy.", "", ""},
		{"no connections left", func(v *View) {
			v.Processes[1].Connections = Connections{Open: 100, Limit: 100}
		}, "10.0.0.2:7400 has no connections left for new clients.", "connections now id2: ; ", "its limit is 100"},
		{"refused clients", func(v *View) {
			v.Processes[1].Connections = Connections{Open: 88, Limit: 100, Refusing: true}
		}, "10.0.0.2:7400 has refused clients in the last minute.", "connections now id2: ; ", "88 client connections"},
		{"overloaded", func(v *View) {
			v.Processes[1].Load = Load{Overloaded: true, Waiting: 70}
		}, "10.0.0.2:7400 is overloaded.", "overloaded soon id2: ; ", "waiting now: 70"},
		{"short of CPU", func(v *View) { v.Processes[1].ShortOfCPU, v.Processes[0].Group = true, 2 }, "10.0.0.2:7400 is short of CPU.", "short-of-cpu soon id2: ", "other servers own its keys"},
		{"slow disk", func(v *View) { v.Processes[1].SlowStore = "of late a sync takes 1s" }, "10.0.0.2:7400 has a slow disk.", "slow-disk soon id2: ", "a sync takes 1s; other servers handle its writes"},
		{"clock", func(v *View) {
			v.Processes[1].ClockError, v.Processes[1].Run = "clocks too far apart", Run{Command: "sudo systemctl restart chordd.service"}
		}, "10.0.0.2:7400 is rejecting writes because of clock skew.", "clock now id2: sudo timedatectl set-ntp true", "too far apart"},
		{"all clocks were set back", func(v *View) { v.Processes[1].ClockError = "clocks too far apart: the clock was set back" }, "10.0.0.2:7400 is rejecting writes because of clock skew.", "clock now id2: ; ", "was set back"},
		{"one wrong clock", func(v *View) { v.Processes[1].ClockOffMS = -3_600_000 }, "10.0.0.2:7400 has a skewed clock.", "clock-off soon id2: ", "its clock is 1h0m0s behind most other servers"},
		{"outside", func(v *View) {
			v.Processes[1].Ready, v.Processes[1].Run = false, Run{Command: "sudo systemctl restart chordd.service"}
		}, "10.0.0.2:7400 has not joined the ring.", "not-joined now id2: sudo journalctl -n 200 -u chordd.service", "running for 60 minutes"},
		{"behind a firewall", func(v *View) {
			v.Processes[1].Ready, v.Processes[1].Started = false, ago(5*time.Second)
			v.Processes[1].Troubles = []Trouble{{Kind: Undialable, Addr: "10.0.0.1:7400", Text: "no response"}}
		}, "10.0.0.2:7400 cannot join the ring, because other servers cannot connect to it.", "not-joined now id2: ; ; ", "no response"},
		{"nobody is in the ring", func(v *View) {
			v.Processes = v.Processes[:1]
			v.Processes[0].Ready, v.Processes[0].Started = false, ago(20*time.Second)
		}, "10.0.0.1:7400 has not joined the ring.", "not-joined now id1: ", "less than a minute"},
		{"nobody is in the ring yet", func(v *View) {
			v.Processes = v.Processes[:1]
			v.Processes[0].Ready, v.Processes[0].Started = false, ago(5*time.Second)
		}, "No server has joined the ring yet.", "", ""},
		{"one is left", func(v *View) {
			v.Processes = v.Processes[2:4]
			v.Processes[0].Alone, v.Processes[0].Group = true, 1
			v.Processes[1].State, v.Processes[1].Since = Dead, ago(time.Hour)
		}, "One server is not responding.", "away soon id4: cd / && chordd --data /data4; ", ""},
		{"joins", func(v *View) { v.Processes[1].Ready, v.Processes[1].Repair.Comparing = false, 1 }, "The ring is healthy.", "", ""},
		{"few copies, encrypted", func(v *View) {
			v.Encrypted, v.Processes = true, v.Processes[:2]
			v.Processes[0].Group, v.Processes[1].Group = 2, 2
		}, "Some keys have 2 replicas instead of 3, and need both to stay available.", "few-copies soon : sudo chordd token --data /data1; ", ""},
		{"few copies, a data directory with a blank", func(v *View) {
			v.Encrypted, v.Processes = true, v.Processes[:2]
			v.Processes[0].Group, v.Processes[1].Group = 2, 2
			v.Processes[0].Run.Command = `cd '/srv/my ring' && chordd --config chordd.yaml --data 'it'\''s here'`
		}, "Some keys have 2 replicas instead of 3, and need both to stay available.", `few-copies soon : sudo chordd token --data '/srv/my ring'/'it'\''s here'; `, ""},
		{"few copies", func(v *View) {
			v.Processes = v.Processes[:2]
			v.Processes[0].Group, v.Processes[1].Group = 2, 2
		}, "Some keys have 2 replicas instead of 3, and need both to stay available.", "few-copies soon : ", ""},
		{
			"replaced by an empty one", func(v *View) { v.Processes[1].Repair = Repair{Held: 3, HeldMS: 90_000} },
			"Some keys are under-replicated.", "few-copies soon : chord repair --server 10.0.0.2:7400", "re-replication starts in 2 minutes",
		},
		{
			"salvage keeps failing", func(v *View) {
				v.Processes[0].Counts = Counts{CorruptReads: 2}
				v.Processes[0].Troubles = []Trouble{{Kind: SalvageTrouble, Text: "input/output error", Count: 3}}
			}, "10.0.0.1:7400 cannot repair the corrupt data on its disk.", "corrupt soon id1: ", "3 attempts have failed, the last with: input/output error",
		},
		{
			"disk errors recur", func(v *View) {
				v.Processes[0].Troubles = []Trouble{{Kind: DiskTrouble, Text: "input/output error", Count: 3}}
				v.Processes[1].Troubles = []Trouble{{Kind: DiskTrouble, Text: "transient", Count: 2}}
			}, "10.0.0.1:7400 has recurring disk errors.", "disk-errors soon id1: ", "3 operations have failed, the last with: input/output error",
		},
		{
			"refill fails", func(v *View) {
				v.Processes[0].Counts = Counts{LostStretches: 1}
				v.Processes[0].Troubles = []Trouble{{Kind: "compared", Addr: "10.0.0.2:7400", Text: "timed out", Count: 3}}
			}, "Some keys cannot be read.", "lost now id1: ", "10.0.0.2:7400 failed: timed out",
		},
		{"forced", func(v *View) {
			v.Processes[0].Forced = []ForcedElection{{At: v.At, Share: 0.1}, {At: v.At, Share: 0.05, EmptyShare: 0.02}}
		}, "The ring is healthy.", "forced note : ", "less than a minute ago"},
		{
			"replaying", func(v *View) { v.Processes[0].SetAside, v.Processes[0].Replaying = 12, 5 },
			"10.0.0.1:7400 is replaying 5 records, whose keys may be missing or stale until it has finished.",
			"replaying soon id1: ", "continued without this peer",
		},
		{
			"set aside", func(v *View) { v.Processes[0].SetAside = 12 }, "The ring is healthy.",
			"set-aside note id1: chord export set-aside-id1.jsonl --set-aside --server 10.0.0.1:7400; chord recover --discard-set-aside --server 10.0.0.1:7400", "does not merge",
		},
		{"lost", func(v *View) { v.Processes[0].Counts = Counts{LostStretches: 2, CorruptReads: 2} }, "Some keys cannot be read.", "lost now id1: \ncorrupt soon id1: ; ", "2 key ranges"},
		{
			"wrong answer", func(v *View) {
				v.Processes[2].Run = Run{Command: "sudo systemctl restart chordd.service"}
				v.Processes[4].Check = &Check{Wrong: 1, Latest: []WrongAnswer{{Addr: "10.0.0.3:7400", Rule: "back", File: "/var/lib/chord/wrong/5f3a.history"}}}
			}, "10.0.0.3:7400 served a stale read.",
			"wrong-answer now id3: sudo systemctl stop chordd.service; mv /var/lib/chord/wrong/5f3a.history .", "history is saved in /var/lib/chord/wrong/5f3a.history on 10.0.0.5:7400",
		},
		{"wrong answers of one process", func(v *View) {
			v.Processes[0].Check = &Check{Latest: []WrongAnswer{{At: 3, Addr: "10.0.0.3:7400", Rule: "between", File: "a"}}}
			v.Processes[1].Check = &Check{Latest: []WrongAnswer{{At: 4, Addr: "10.0.0.3:7400", Rule: "twice", File: "b c"}, {At: 1, Addr: "10.0.0.3:7400", Rule: "back", File: "c"}}}
		}, "10.0.0.3:7400 applied a write twice.", "wrong-answer now id3: kill 102; mv 'b c' .", "on 10.0.0.2:7400; 10.0.0.3:7400 returned 3 wrong responses"},
		{"wrong answers of several", func(v *View) {
			v.Processes[0].Check = &Check{Latest: []WrongAnswer{{Addr: "10.0.0.3:7400", Rule: "nowhere", File: "a"}, {Addr: "10.0.0.9:7400", Rule: "between", File: "b"}}}
		}, "10.0.0.3:7400 returned a value that was never written.", "wrong-answer now id3: mv a .\nwrong-answer now : mv b .", ""},
		{"wrong answer of who is needed", func(v *View) {
			v.Processes[4].Check = &Check{Latest: []WrongAnswer{{Addr: "10.0.0.3:7400", Rule: "new", File: "a"}}}
			v.Processes[4].Run = Run{Command: "sudo systemctl restart chordd.service"}
			die(v, Dead)
		}, "10.0.0.3:7400 returned an inconsistent response.", "wrong-answer now id3: sudo mv a .\n" +
			"away soon id4: cd / && chordd --data /data4; for p in 10.0.0.1:7400 10.0.0.2:7400 10.0.0.3:7400; do chord repair --server \"$p\"; done", ""},
		{"wrong answer without a file", func(v *View) {
			v.Processes[4].Check = &Check{Latest: []WrongAnswer{{Addr: "10.0.0.9:7400", Rule: "back"}}}
		}, "10.0.0.9:7400 served a stale read.", "wrong-answer now : ", "10.0.0.5:7400 detected it"},
		{"one missed drill", func(v *View) { v.Processes[1].Check = &Check{Missed: 1} }, "The ring is healthy.", "", ""},
		{"unwatched", func(v *View) {
			v.Processes[1].Check, v.Processes[3].Check = &Check{Missed: 2}, &Check{Missed: 3}
		}, "The ring is healthy.", "unwatched note : ", "the last 2 tests by 10.0.0.2:7400 went undetected"},
		{"bug", func(v *View) { v.Processes[0].Counts.Panics = 1 }, "10.0.0.1:7400 has hit a bug or a malicious peer.", "bug now id1: ", "one request caused a panic"},
		{"broken invariant", func(v *View) {
			v.Processes[0].Troubles = []Trouble{{Kind: "violation", Text: "no successor", Count: 1, Last: now}}
		}, "10.0.0.1:7400 has hit a bug or a malicious peer.", "bug now id1: ", "no successor"},
		{"stuck", func(v *View) {
			v.Processes[0].Repair = Repair{Behind: 1, Progress: ago(11 * time.Minute)}
			v.Processes[0].Troubles = []Trouble{{Kind: "compared", Addr: "10.0.0.2:7400", Text: "no room", Count: 9, Last: now}}
		}, "10.0.0.1:7400 is out of sync with other replicas.", "stuck soon id1: chord repair --server 10.0.0.1:7400", "with 10.0.0.2:7400 failed: no room"},
		{"quorums of another number of replicas", func(v *View) {
			for i := range v.Processes {
				v.Processes[i].Replicas, v.Processes[i].Group = 5, 5
			}
		}, "Keys are not linearizable, and one server failure can lose an acknowledged write.", "small-quorums soon : ", "10.0.0.1:7400 and 4 more the write quorum is 2 and the read quorum is 2, but a majority of 5 replicas is 3"},
		{"reads of one", func(v *View) {
			v.Processes[1].ReadQuorum = 1
		}, "Keys are not linearizable: reads may miss the latest write.", "small-quorums soon : \nsettings soon : ", "on 10.0.0.2:7400 the write quorum is 2 and the read quorum is 1"},
		{"busy", func(v *View) { v.Processes[0].Repair = Repair{Behind: 1, Progress: ago(time.Minute)} }, "10.0.0.1:7400 has one key range out of sync.", "behind soon id1: ", "earlier version"},
		{"one-way cut", func(v *View) {
			v.Processes[0].Troubles = []Trouble{{Kind: "unreachable", Addr: "10.0.0.2:7400", Text: "timeout", Count: 3, Last: ago(2 * time.Second)}}
		}, "10.0.0.2:7400 is running but unreachable from 10.0.0.1:7400.", "cut soon id2: chord status --server 10.0.0.2:7400", "timeout"},
		{"no reason", func(v *View) {
			v.Processes[0].Troubles = []Trouble{{Kind: "unreachable", Addr: "10.0.0.2:7400", Count: 3, Last: ago(2 * time.Second)}}
		}, "10.0.0.2:7400 is running but unreachable from 10.0.0.1:7400.", "cut soon id2: chord status --server 10.0.0.2:7400", "no reason"},
		{
			"hostile address", func(v *View) { v.Processes[2].Addr, v.Processes[2].Draining = "a;reboot\x1b[2J:1", true },
			"The ring is healthy.", "draining note id3: chord drain --undo --server 'a;reboot\ufffd[2J:1'", "",
		},
		{"hostile text", func(v *View) { v.Processes[1].StoreError = "\x1b[2Jübel\n" }, "10.0.0.2:7400 is out of space.", "store-refuses now id2: ", "\ufffd[2Jübel\ufffd"},
		{"was away until now", func(v *View) {
			v.Processes[1].Since = ago(5 * time.Second)
			v.Processes[0].Troubles = []Trouble{{Kind: "unreachable", Addr: "10.0.0.2:7400", Text: "timeout", Count: 3, Last: ago(4 * time.Second)}}
		}, "The ring is healthy.", "", ""},
		{"nearly full", func(v *View) { v.Processes[2].FreeBytes = 90 << 20 }, "10.0.0.3:7400 is low on disk space.", "space soon id3: ", "90 MiB free"},
		{"full soon", func(v *View) { v.Processes[2].FreeBytes = 95 << 30 }, "10.0.0.3:7400 will run out of disk space within a day at the current rate.", "space soon id3: ", "down by 5120 MiB in the last hour"},
		{"memory", func(v *View) {
			p := &v.Processes[2]
			p.DiskBytes, p.FreeBytes, p.MemoryBytes, p.MemoryLimit = 0, 0, 95<<20, 100<<20
		}, "10.0.0.3:7400 is close to its memory limit.", "space soon id3: ", "95 MiB of 100 MiB"},
		{"draining", func(v *View) { v.Processes[2].Draining = true }, "The ring is healthy.", "draining note id3: chord drain --undo --server 10.0.0.3:7400", ""},
		{"mixed", func(v *View) { v.Processes[2].Version = "2" }, "The ring is healthy.", "mixed note : ", "10.0.0.1:7400 has 1, 10.0.0.3:7400 has 2"},
		{"mixed eviction", func(v *View) { v.Processes[2].Evict = "1=4GiB,allkeys-lru" }, "Servers have different values of --evict.", "settings soon : ", "1=4GiB,allkeys-lru on 10.0.0.3:7400, but not set on 10.0.0.1:7400"},
		{"a setting that earlier versions do not report", func(v *View) {
			v.Processes[2].Settings = map[string]string{"sync": "always", "replicas": "3"}
		}, "The ring is healthy.", "", ""},
		{"one server wants one replica", func(v *View) {
			p := &v.Processes[0]
			p.Replicas, p.WriteQuorum, p.ReadQuorum, p.Group, p.Replication = 1, 1, 1, 1, &replication.Status{SmallestSet: 1}
		}, "Some keys have one replica instead of 3.", "few-copies soon : \nsettings soon : ", "10.0.0.1:7400 is configured for fewer"},
		{"one loss on two servers", func(v *View) {
			v.Processes[1].Forced = []ForcedElection{{ID: 1, At: ago(100 * time.Hour), Share: 0.1}}
			v.Processes[2].Forced = v.Processes[1].Forced
		}, "One forced election may have lost writes to 10.0% of keys.", "forced soon : ; chord recover --acknowledge-loss --server 10.0.0.1:7400", "100 hours ago"},
		{"a loss to corruption", func(v *View) {
			v.Processes[0].Forced = []ForcedElection{{ID: 1, At: now, Share: 0.02, SalvagedShare: 0.01, Damaged: []string{"a"}}}
		}, "One forced election may have lost writes to 2.0% of keys; 1.0% of keys had no intact replica.", "forced soon : ; chord recover --acknowledge-loss --server 10.0.0.1:7400", "corrupt records on a"},
		{"deleted tables", func(v *View) {
			v.Processes[0].Troubles = []Trouble{{Kind: DeletedTrouble, Text: "000009.sst", Count: 3}}
		}, "10.0.0.1:7400 is missing files that it needs to restart.", "deleted-files now id1: chord export rescued.jsonl --server 10.0.0.1:7400; ", "000009.sst and 2 other files"},
		{"a corrupt table that is kept", func(v *View) {
			p := &v.Processes[0]
			p.SlowStore, p.Counts = "cannot remove a corrupt block", Counts{LostStretches: 1, CorruptReads: 2}
			p.Troubles = []Trouble{{Kind: SalvageTrouble, Text: "no other replica", Count: 5}}
		}, "Some keys cannot be read.", "lost now id1: \ncorrupt soon id1: ", "unreadable in one key range"},
		{"an unreadable record of losses", func(v *View) {
			v.Processes[0].Forced = []ForcedElection{{ID: 1, At: now, Share: 1}}
		}, "A server could not read its record of past losses.", "forced soon : ; chord recover --acknowledge-loss --server 10.0.0.1:7400", "losses.json"},
		{"a salvaged store", func(v *View) {
			v.Processes[0].Forced = []ForcedElection{{ID: 1, At: now, Share: 1, Damaged: []string{"a"}}}
		}, "A salvaged or missing store on a may have lost writes to any key.", "forced soon : ; chord recover --acknowledge-loss --server 10.0.0.1:7400", "chordd salvage"},
		{"stranded beside a running ring", func(v *View) {
			v.Processes[1].Ready, v.Processes[1].Closed = false, []Closed{{Share: 1, Keep: []string{"a"}, Missed: []string{"10.0.0.1:7400"}}}
		}, "10.0.0.2:7400 has not joined the ring.", "not-joined now id2: ", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := five()
			c.change(&v)
			r := Examine(v)
			var lines []string
			for _, f := range r.Findings {
				var commands []string
				for _, d := range f.Do {
					commands = append(commands, d.Command)
				}
				lines = append(lines, fmt.Sprintf("%s %s %s: %s", f.ID, f.Severity, f.Process, strings.Join(commands, "; ")))
				if f.What == "" || f.Why == "" || len(f.Do) == 0 || !strings.HasPrefix(f.Doc, Docs) {
					t.Errorf("says too little: %+v", f)
				}
			}
			if got := strings.Join(lines, "\n"); got != c.findings {
				t.Errorf("got:\n%s\nwant:\n%s", got, c.findings)
			}
			if r.Sentence != c.sentence || r.Detail == "" || r.Detail != capital(r.Detail) {
				t.Errorf("got %q and %q, want %q", r.Sentence, r.Detail, c.sentence)
			}
			if len(r.Findings) > 0 && !strings.Contains(r.Findings[0].Why, c.why) {
				t.Errorf("got %q, want %q in it", r.Findings[0].Why, c.why)
			}
			if len(r.Findings) == 0 && r.Severity != OK || len(r.Findings) > 0 && r.Severity != r.Findings[0].Severity {
				t.Errorf("severity %s", r.Severity)
			}
		})
	}
}

// A server that does not respond may be running behind a partition, so only one that announced its shutdown is started
// without a condition.
func TestRestartAdvice(t *testing.T) {
	for _, c := range []struct {
		state State
		hangs bool
		want  string
	}{
		{Dead, false, "start the server if it is not running; otherwise check the network"},
		{Dead, true, "kill and restart the server"},
		{Stopped, false, "start the server"},
	} {
		v := five()
		die(&v, c.state).Hangs = c.hangs
		if got := Examine(v).Findings[0].Do[0].Text; got != c.want {
			t.Errorf("%s, hangs %v: got %q, want %q", c.state, c.hangs, got, c.want)
		}
	}
}

// The report on a healthy ring says how many responses were checked.
func TestChecked(t *testing.T) {
	const copies = "5 servers, 3 replicas of each key."
	for _, c := range []struct {
		checks []*Check
		want   string
	}{
		{nil, copies},
		{[]*Check{{Keys: 3}}, copies},
		{[]*Check{nil, {Answers: 300}, {Answers: 99}}, copies + " 399 responses checked for consistency, none wrong."},
		{[]*Check{{Answers: 40_203}, {Answers: 1000}}, copies + " 41 thousand responses checked for consistency, none wrong."},
		{[]*Check{{Answers: 2e6, Wrong: 1}, {Answers: 1e6, Wrong: 1}}, copies + " 3 million responses checked for consistency, 2 wrong."},
		{[]*Check{{Answers: 41_203}, {Missed: 2}}, copies},
	} {
		v := five()
		for i, check := range c.checks {
			v.Processes[i].Check = check
		}
		if got := Examine(v).Detail; got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

// Every row of the table can be found.
func TestRules(t *testing.T) {
	var ids []string
	for _, r := range Rules() {
		if r.find == nil || r.Means == "" || r.Do == "" || r.Section == "" || r.Severity.rank() > Note.rank() || slices.Contains(ids, r.ID) {
			t.Errorf("%+v", r)
		}
		ids = append(ids, r.ID)
	}
}

func TestEvictText(t *testing.T) {
	const want = "1=2MiB,allkeys-lru,2=4GB,allkeys-lfu,16=1048577,noeviction"
	if got := EvictText("1=2097152,allkeys-lru,2=4000000000,allkeys-lfu,16=1048577,noeviction"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestReplacementNeedsSpareServer(t *testing.T) {
	for servers, want := range map[int]string{3: "or new servers join", 4: "or re-replication starts in 10 minutes"} {
		v := five()
		die(&v, Dead)
		v.Processes = v.Processes[5-servers:]
		if got := Examine(v).Detail; !strings.Contains(got, want) {
			t.Errorf("one of %d servers is down: got %q, want %q", servers, got, want)
		}
	}
}

// chord recover must refuse to give up a running ring for a server that cannot reach it.
func TestStrandedServerIsCutOff(t *testing.T) {
	v, missed := five(), []string{"10.0.0.1:7400"}
	v.Processes[1].Ready, v.Processes[1].Closed = false, []Closed{{Share: 1, Missed: missed}}
	if got := Unreached(v, "id2", missed); !slices.Equal(got, missed) {
		t.Errorf("got %v, want %v", got, missed)
	}
}

func TestAdviceOmitsFormerIdentity(t *testing.T) {
	for _, started := range []Time{0, ago(3 * time.Hour)} {
		v := five()
		former := *die(&v, Dead)
		former.ID, former.Started, former.Since, former.Run.Command = "former", started, ago(2*time.Hour), "chordd --data /lost"
		v.Processes = append([]Process{former}, v.Processes...)
		if got := fmt.Sprint(Examine(v)); strings.Contains(got, "/lost") || !strings.Contains(got, "/data4") {
			t.Errorf("got %s, want only the command of the latest server", got)
		}
	}
}

func TestLoneServerLacksReplicas(t *testing.T) {
	v := five()
	v.Processes = v.Processes[:1]
	v.Processes[0].Alone, v.Processes[0].Group = true, 1
	if got, want := Examine(v).Detail, "only one of its 3 replicas"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

// A server that responds is not called silent, and the network is a suspect only while calls to that server fail.
func TestClosedByEmptiedServer(t *testing.T) {
	const emptied, dead = "10.0.0.2:7400", "10.0.0.4:7400"
	for _, failing := range []bool{false, true} {
		v := five()
		die(&v, Stopped)
		v.Processes[0].Closed = []Closed{{Share: 1, Keep: []string{"a"}, Missed: []string{emptied, dead}}}
		want := emptied + " is running with an emptied"
		if failing {
			v.Processes[1].Started = ago(time.Second)
			v.Processes[0].Troubles = []Trouble{{Kind: "unreachable", Addr: emptied, Count: 1, First: ago(2 * time.Second), Last: ago(2 * time.Second)}}
			want = emptied + " is running, but may be partitioned"
		}
		f := Examine(v).Findings[0]
		if !strings.Contains(f.Why, "no response from "+dead+", and "+want) || strings.Contains(fmt.Sprint(f.Do), "network and its log") != failing {
			t.Errorf("calls fail: %v; got %q and %v", failing, f.Why, f.Do)
		}
	}
}
