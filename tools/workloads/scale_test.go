package main

import (
	"bufio"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func (*recorder) SetDeadline(time.Time) error { return nil }

func replying(replies string) *conn {
	return &conn{Conn: new(recorder), in: bufio.NewReader(strings.NewReader(replies))}
}

// The Redis Cluster specification gives 0x31C3 = 12739 as the checksum of "123456789".
func TestRouterFollowsSlots(t *testing.T) {
	const owned = "*3\r\n:%d\r\n:%d\r\n*2\r\n$9\r\n127.0.0.1\r\n:%d\r\n"
	table := fmt.Sprintf("*3\r\n"+owned+owned+owned, 0, 12738, 1, 12739, 12739, 2, 12740, slots-1, 1)
	conns := &pool{idle: map[string][]*conn{"127.0.0.1:1": {replying(table + "-first\r\n")}, "127.0.0.1:2": {replying("-second\r\n")}}}
	r, err := newRouter(conns, "127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"123456789": "second", "other": "first"} {
		if o, err := r.do([]command{{"GET", key}}); err != nil || o.failure != want {
			t.Errorf("%s: got %+v, %v, want the reply of the %s server", key, o, err, want)
		}
	}
}

func TestRouterSplitsPipelines(t *testing.T) {
	first, second := replying("+OK\r\n+OK\r\n:1\r\n"), replying("+OK\r\n-no replica\r\n")
	r := &router{conns: &pool{idle: map[string][]*conn{"first": {first}, "second": {second}}}}
	r.owners[slotOf("a")], r.owners[slotOf("b")], r.owners[slotOf("c")] = "first", "second", "first"
	o, err := r.do([]command{{"DEL", "a"}, {"DEL", "b"}, {"DEL", "c"}, {"WAIT"}})
	if err != nil || o.failure != "no replica" {
		t.Errorf("got %+v, %v, want the failure of the second WAIT", o, err)
	}
	del := func(key string) string { return "*2\r\n" + bulkString("DEL") + bulkString(key) }
	wait := "*1\r\n" + bulkString("WAIT")
	if string(first.out) != del("a")+del("c")+wait || string(second.out) != del("b")+wait {
		t.Errorf("the servers got %q and %q", first.out, second.out)
	}
}

func TestOnlySegmentsBetweenServersCount(t *testing.T) {
	const listing = `Recv-Q Send-Q Local Address:Port Peer Address:Port Process
0 0 a:1 a:2 users:(("chordd",pid=7,fd=3)) cubic segs_out:9 data_segs_out:5 send 1bps
0 0 a:2 a:1 users:(("chordd",pid=8,fd=3)) cubic segs_out:4 send 1bps
0 0 a:3 a:4 users:(("chordd",pid=7,fd=4)) cubic data_segs_out:50 send 1bps
0 0 a:4 a:3 users:(("client",pid=77,fd=3)) cubic data_segs_out:50 send 1bps
`
	want := map[socket]int{{"a:1", "a:2"}: 5, {"a:2", "a:1"}: 0}
	if got := parseSegments(listing, []string{"7", "8"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBroadcastNoticesALostMessage(t *testing.T) {
	for _, lost := range []int{-1, 7, burstMessages - 1} {
		var messages strings.Builder
		for i := range burstMessages {
			if i != lost {
				messages.WriteString("*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n" + bulkString(fmt.Sprint(i)))
			}
		}
		err := broadcast(replying(strings.Repeat(":1\r\n", burstMessages)), []*conn{replying(messages.String())})
		if (err != nil) != (lost >= 0) {
			t.Errorf("without message %d: got %v", lost, err)
		}
	}
}

func TestReportCosts(t *testing.T) {
	var out strings.Builder
	err := reportCosts(&out, []*series{
		{"set", "new", []sample{{costs: costs{10, 1}}, {costs: costs{30, 2}}}},
		{"set", "old", []sample{{costs: costs{40, 0}}, {costs: costs{40, 0}}}},
	})
	const want = `workload system total-cpu-us/op ratio range messages/op ratio range
		set new 20.000 - - 1.500 - -
		set old 40.000 0.50 0.25 to 0.75 0.000 - -`
	if err != nil || !slices.Equal(strings.Fields(out.String()), strings.Fields(want)) {
		t.Errorf("got %v and\n%s", err, out.String())
	}
}

func TestScanContinuesAfterAnEmptyPage(t *testing.T) {
	page := func(cursor string, keys int) string {
		return fmt.Sprintf("*2\r\n%s*%d\r\n%s", bulkString(cursor), keys, strings.Repeat(bulkString("k"), keys))
	}
	if n, err := listWithScan(replying(page("7", 2) + page("9", 0) + page("0", 1))); n != 3 || err != nil {
		t.Errorf("got %d keys, %v; want 3", n, err)
	}
}
