package resp

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
)

func TestInfoCounts(t *testing.T) {
	expired := int64(7)
	c := newDoor(t, doortest.New(t), Config{MaxConns: 500, Expired: func() int64 { return expired }}).talk(t)
	expect := func(sections string, fields ...string) {
		t.Helper()
		got := c.say("info "+sections+"\r\n") + " "
		for _, field := range fields {
			if !regexp.MustCompile(" " + field + " ").MatchString(got) {
				t.Errorf("%s is missing from %s", field, got)
			}
		}
	}
	stat := func(name string, calls, rejected, failed int) string {
		return fmt.Sprintf(`cmdstat_%s:calls=%d,usec=\d+,usec_per_call=\d+\.\d\d,rejected_calls=%d,failed_calls=%d`, name, calls, rejected, failed)
	}
	c.say("set a x\r\nget a\r\nget\r\nlpush a 1\r\nping\r\nnonsense\r\nclient id\r\nclient id 1\r\nmulti\r\nget a\r\nexec\r\n")
	c.say("evalsha 0 0\r\neval \"return {err='odd:prefix'}\" 0\r\n")
	expect("all", stat("get", 2, 1, 0), stat("lpush", 1, 0, 1), stat("ping", 1, 0, 0), stat(`client\|id`, 1, 1, 0), stat("exec", 1, 0, 0),
		stat("evalsha", 1, 0, 1), "errorstat_ERR:count=4", "errorstat_WRONGTYPE:count=1", "errorstat_NOSCRIPT:count=1",
		"total_error_replies:6", "total_commands_processed:10", "expired_keys:7", "maxclients:500", `run_id:[0-9a-f]{40}`)
	if got := c.ask("info"); strings.Contains(got, "cmdstat_") || !strings.Contains(got, "errorstat_") {
		t.Errorf("as in Redis, the default sections include Errorstats but not Commandstats: %s", got)
	}
	c.ask("config", "resetstat")
	expired++
	expect("stats", "total_error_replies:0", "total_commands_processed:1", "expired_keys:1", "total_connections_received:0")
}

func TestErrorPrefixesAreBounded(t *testing.T) {
	var s stats
	for i := range 1000 {
		s.countError(fmt.Appendf(nil, "E%d from a script\r\n", i))
	}
	if lines, total := s.errorLines(); len(lines) != maxErrorPrefixes || total != 1000 {
		t.Errorf("%d errors with %d prefixes", total, len(lines))
	}
}

func TestFieldsThatToolsExpect(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		c := d.talk(t)
		has := func(reply string, parts ...string) {
			t.Helper()
			for _, part := range parts {
				if !strings.Contains(reply, part) {
					t.Errorf("%s lacks %s", reply, part)
				}
			}
		}
		has(c.ask("info"), "redis_version:7.2.", "used_memory_peak:", "used_memory_peak_human:")
		has(c.ask("client", "info"), " flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 ", " obl=0 oll=0 omem=0 tot-mem=0 ")
		d.talk(t).say("multi\r\nping\r\nping\r\n")
		blocked := d.talk(t).waits("blpop q 0")
		has(c.ask("client", "list", "type", "normal"), "flags=x db=0 sub=0 psub=0 ssub=0 multi=2 ", "flags=b ")
		c.ask("rpush", "q", "x")
		<-blocked
		c.want("$0", "client", "list", "type", "replica")

		c.say("config set slowlog-log-slower-than 0\r\ncommand getkeys auth secret\r\n")
		if log := c.ask("slowlog", "get"); strings.Contains(log, "secret") || !strings.Contains(log, "getkeys") {
			t.Errorf("the slow log is %s", log)
		}
	})
}

func TestClientsOfTypePubSub(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		enter := open(t, doortest.New(t), Config{})
		subscriber, c := enter(), enter()
		c.say("client kill type pubsub", ":0")
		subscriber.say("psubscribe c*", "*3 $10 psubscribe $2 c* :1")
		c.say("client kill type normal", ":0")
		c.say("client kill type pubsub", ":1")
	})
}

// A backup job must not conclude that it has a new dump.rdb.
func TestSaveFails(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		start(t).talk(t).expectPipeline("save; bgsave; bgsave schedule; lastsave", strings.Repeat("-"+string(errNoSnapshot)+" ", 3)+":0")
	})
}
