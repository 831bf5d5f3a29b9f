package resp

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// logged returns the commands in the slow log, oldest first.
func (d *Door) logged() (commands []string) {
	entries, _ := d.slowlog.latest(maxMaxLen)
	for _, entry := range entries {
		commands = append(commands, fmt.Sprintf("%s", entry.Args()))
	}
	return commands
}

func TestSlowlogEntries(t *testing.T) {
	d := start(t)
	c := d.talk(t)
	c.ask("client", "setname", "worker")
	c.ask("config", "set", "slowlog-log-slower-than", "0")
	c.say("set a 1\r\nmget {t}a {t}b\r\neval 'return 1' 1 a\r\neval 'return 2' 0\r\nping\r\nnonsense secret\r\n")
	c.say("multi\r\nincr a\r\nexec\r\nauth user secret\r\nhello 2 auth user secret\r\nconfig set requirepass secret\r\n")
	want := []string{
		"[config set slowlog-log-slower-than 0]", "[ping]", "[set a 1]", "[mget {t}a {t}b]", "[eval return 1 1 a]", "[eval return 2 0]",
		"[multi]", "[incr a]", "[AUTH (redacted)]", "[HELLO (redacted)]", "[config set requirepass (redacted)]",
	}
	if got := d.logged(); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("got %q, want %q", got, want)
	}

	c.ask(append([]string{"rpush", "list", strings.Repeat("x", 130)}, strings.Fields(strings.Repeat("y ", 37))...)...)
	entry := `^\*1 \*6 :11 :\d{10} :\d+ \*32 \$5 rpush \$4 list \$146 x{128}\.\.\. \(2 more bytes\) (\$1 y ){28}` +
		`\$22 \.\.\. \(9 more arguments\) \$14 127\.0\.0\.1:6379 \$6 worker$`
	if got := c.ask("slowlog", "get", "1"); !regexp.MustCompile(entry).MatchString(got) {
		t.Errorf("got %s", got)
	}
}

func TestSlowlogSettings(t *testing.T) {
	d := start(t)
	c := d.talk(t)
	const failed = "-ERR CONFIG SET failed (possibly related to argument 'slowlog-max-len') - argument "
	for _, step := range [][2]string{
		{"config get slowlog*", "*4 $23 slowlog-log-slower-than $5 10000 $15 slowlog-max-len $3 128"},
		{"config set slowlog-log-slower-than -1", "+OK"},
		{"slowlog reset", "+OK"},
		{"config set slowlog-log-slower-than 0 slowlog-max-len x", failed + "couldn't be parsed into an integer"},
		{"config set slowlog-max-len 10001", failed + "must be between 0 and 10000 inclusive"},
		{"slowlog len", ":0"}, // a CONFIG SET that fails changes nothing
		{"config set slowlog-log-slower-than 0 slowlog-max-len 3", "+OK"},
		{"echo 1\r\necho 2\r\necho 3\r\necho 4\r\nslowlog len", "$1 1 $1 2 $1 3 $1 4 :3"},
		{"slowlog get 0", "*0"},
		{"slowlog get -2", "-ERR count should be greater than or equal to -1"},
		{"config set slowlog-log-slower-than -1 slowlog-max-len 2", "+OK"},
	} {
		if got := c.say(step[0] + "\r\n"); got != step[1] {
			t.Errorf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
	if got := d.logged(); !slices.Equal(got, []string{"[slowlog get 0]", "[slowlog get -2]"}) {
		t.Errorf("after shrinking: %q", got)
	}
	if got := c.say("slowlog reset\r\nslowlog get -1\r\n"); got != "+OK *0" {
		t.Errorf("after a reset: %s", got)
	}
}

func TestSlowlogThreshold(t *testing.T) {
	d := New(Config{Keys: door.NewKeys(nil), MaxValue: 1024})
	c, args := d.talk(t), [][]byte{[]byte("dbsize")}
	c.s.finish(d.commands["dbsize"], args, 9999*time.Microsecond, 0, nil)
	c.s.finish(d.commands["dbsize"], args, 10*time.Millisecond, 0, nil)
	if got := c.ask("slowlog", "get", "-1"); !regexp.MustCompile(`^\*1 \*6 :0 :\d+ :10000 `).MatchString(got) {
		t.Errorf("got %s", got)
	}
	now, added := time.Unix(1, 0), 0
	for range 2 * maxLoggedPerSecond {
		if d.slowlog.add(activity.Origin{}, d.commands["dbsize"], args, time.Second, now) {
			added++
		}
	}
	if added != maxLoggedPerSecond || !d.slowlog.add(activity.Origin{}, d.commands["dbsize"], args, time.Second, now.Add(time.Second)) {
		t.Errorf("%d commands were logged in one second, or none in the next", added)
	}
}

func TestWaitingIsNotSlow(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		c := d.talk(t)
		c.ask("config", "set", "slowlog-log-slower-than", "0")
		c.ask("blpop", "empty", "30")
		entries, _ := d.slowlog.latest(1)
		if got := fmt.Sprintf("%s", entries[0].Args()); got != "[blpop empty 30]" || entries[0].Took > time.Second {
			t.Errorf("%s took %v", got, entries[0].Took)
		}
	})
}

func TestKeysOfAllCommandsAreTracked(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		c := d.talk(t)
		c.say("set s 1\r\nmget s other\r\nhset h f v\r\neval 'return 1' 2 {t}a {t}b\r\nrpush l x\r\nblpop l 1\r\npublish channel x\r\n")
		c.say("select 3\r\nwatch s\r\nmulti\r\nincr s\r\nexec\r\nselect 17\r\nget {t}s\r\n")
		s := d.activity.Snapshot(time.Now().Add(5 * time.Second))
		describe := func(hot []activity.Hot) (all []string) {
			for _, h := range hot {
				all = append(all, fmt.Sprintf("%d:%s=%.0f", h.Database, h.Name, 5*h.Rate))
			}
			return slices.Sorted(slices.Values(all))
		}
		if got, want := describe(s.Keys), strings.Fields("0:h=1 0:l=2 0:other=1 0:s=2 0:{t}a=1 0:{t}b=1 17:{t}s=1 3:s=2"); !slices.Equal(got, want) {
			t.Errorf("keys %q, want %q", got, want)
		}
		if got, want := describe(s.Tags), []string{"0:t=2", "17:=1"}; !slices.Equal(got, want) {
			t.Errorf("tags %q, want %q", got, want)
		}
		if got := s.Rates[activity.Redis]; got != 14.0/5 {
			t.Errorf("%v commands, want 14", 5*got)
		}
	})
}

// Not even a server on which every command is slow allocates memory to track commands.
func TestTrackingDoesNotAllocate(t *testing.T) {
	d := New(Config{Keys: door.NewKeys(nil), MaxValue: 1024})
	d.slowlog.slowerThan.Store(0)
	s, args := d.direct(t).s, [][]byte{[]byte("get"), []byte("{tag}key")}
	p := &pipeline{calls: []call{{cmd: d.commands["get"], args: args, steps: 1}}, steps: make([]step, 1), ops: []node.Op{{Key: args[1]}}}
	took, failure := time.Second, []byte("-ERR no\r\n")
	track := func() {
		took++
		p.track(s, activity.Ops{Reads: 1}, took, time.Now())
		s.finish(d.commands["watch"], args, took, 0, failure)
	}
	for range defaultMaxLen {
		track()
	}
	if allocs := testing.AllocsPerRun(1000, track); allocs != 0 {
		t.Errorf("%v allocations per command", allocs)
	}
}

// The commands of a pipeline or transaction are timed together. The fast ones must not push a slow one out of the log.
func TestSlowlogKeepsSlowCommandOfBatch(t *testing.T) {
	d := New(Config{Keys: door.NewKeys(nil), MaxValue: 1024})
	s := d.direct(t).s
	repeat := func(line string) []string { return slices.Repeat([]string{line}, 200) }
	for _, c := range []struct{ batch, want []string }{
		{slices.Concat([]string{"eval slow 0"}, repeat("get k")), []string{"[eval slow 0]"}},
		{slices.Concat(repeat("set k v"), []string{"hgetall h"}, repeat("get k")), []string{"[hgetall h]"}},
		{slices.Concat(repeat("lrange l 0 0"), []string{"eval a 0"}, repeat("eval b 0")), []string{"[lrange l 0 0]", "[eval b 0]", "[eval a 0]"}},
		{repeat("get k"), []string{"[get k]"}},
	} {
		var p pipeline
		for _, line := range c.batch {
			args := bytes.Fields([]byte(line))
			p.calls = append(p.calls, call{cmd: d.commands.find(args[0]), args: args})
		}
		d.talk(t).ask("slowlog", "reset")
		p.track(s, activity.Ops{}, time.Second, time.Now())
		if got := slices.DeleteFunc(d.logged(), func(line string) bool { return line == "[slowlog reset]" }); !slices.Equal(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
