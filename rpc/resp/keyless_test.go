package resp

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
)

// writes counts the writes since the last call of fail.
func (s *spy) writes() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, op := range slices.Concat(s.batches...) {
		if retry.Writes(&op) && op.Kind != node.OpTxn { // door.Keys.SupportsTxn sends one that only reads
			n++
		}
	}
	return n
}

// "A transaction on keys with the same {tag} is atomic", whichever command without keys it contains.
func TestKeylessCommandsKeepTransactionAtomic(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, first := startSpy(t)
		d := first.s.door // it refuses flushes
		words := strings.NewReplacer("$", "", "BIG", "return", "MAX", "99999", "GLOB", "*")
		lines := [][]string{{"select", "0"}, {"select", "99"}, {"eval", "return", "0"}, {"auth", "default", "x"}}
		for _, sample := range allSamples(t, d) {
			args := sample.expand(1, words.Replace)
			cmd, _ := d.commands.resolve(bytes.Fields([]byte(strings.Join(args, " "))))
			hasKeys := cmd.Flags&redis.PubSub == 0 && strings.Contains(strings.Join(sample.words, " "), "$")
			if !hasKeys && cmd.mode&immediate == 0 && cmd.Name != "select" {
				lines = append(lines, args)
			}
		}
		if len(lines) < 70 {
			t.Fatalf("found only %d commands without keys", len(lines))
		}
		for port, c := range map[string]talk{"plain": first, "cluster": d.connect(t, d.ClusterSession), "single": d.single(t)} {
			for _, args := range lines {
				c.say("reset\r\nmset {t}a 10 {t}b 20\r\n")
				alone := c.say(bulks(args...))
				if alone == "-"+string(errNoCluster) { // MULTI does not queue it
					continue
				}
				c.ask("reset")
				s.fail()
				got := c.say(inMulti("incr {t}a\r\n", bulks(args...), "incr {t}b\r\n"))
				if s.writes() != 1 {
					t.Errorf("%s: %s: sent %s, want one write", port, args, s.sent())
				}
				reply, begins := strings.CutPrefix(got, "+OK +QUEUED +QUEUED +QUEUED *3 :11 ")
				reply, ends := strings.CutSuffix(reply, " :21")
				sorted := func(s string) []string { return slices.Sorted(strings.FieldsSeq(s)) }
				varies := slices.Contains(varying, args[0]) || len(args) > 1 && slices.Contains(varying, args[0]+"|"+args[1])
				if !begins || !ends || reply[0] != alone[0] || !varies && !slices.Equal(sorted(reply), sorted(alone)) {
					t.Errorf("%s: %s: got %.300s, but alone %.300s", port, args, got, alone)
				}
				c.want("*2 $2 11 $2 21", "mget", "{t}a", "{t}b")
			}
		}
	})
}

// Commands without keys see the earlier commands of their transaction, and affect only the later ones.
func TestKeylessCommandsKeepTheirPlace(t *testing.T) {
	const sum = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // of "return 1"
	inBubble(t, func(t *testing.T) {
		d := start(t)
		clients := []talk{d.talk(t), d.connect(t, d.ClusterSession)}
		for _, c := range clients {
			c.exec("set {t}a 1; cluster countkeysinslot 15891; del {t}a", "*3 +OK :1 :1")
		}
		if testsAtOwner(t) {
			clients = append(clients, d.single(t))
		}
		for _, c := range clients {
			c.exec("dbsize; set {t}a 1; dbsize; set {t}b 1; dbsize; del {t}a {t}b; dbsize", "*7 :0 +OK :1 +OK :2 :2 :0")
			c.exec("set {t}a 1; keys *; keys x; randomkey; scan 0; scan 0 type list; rename {t}a {t}b",
				"*7 +OK *1 $4 {t}a *0 $4 {t}a *2 $1 0 *1 $4 {t}a *2 $1 0 *0 +OK")
			c.exec("script flush; evalsha "+sum+" 1 {t}a; script load 'return 1'; evalsha "+sum+" 1 {t}a",
				"*4 +OK -NOSCRIPT No matching script. Please use EVAL. $40 "+sum+" :1")
			c.exec("incr {t}b; client reply skip; incr {t}b; incr {t}b", "*4 :2 :4")

			c.ask("watch", "{t}b")
			c.exec("incr {t}b; select 0; dbsize; incr {t}a", "*4 :5 +OK :1 :1")
			c.say("watch {t}b\r\nincr {t}b\r\n")
			c.exec("incr {t}b; select 0; dbsize; incr {t}a", "*-1")
			c.want("*2 $1 1 $1 6", "mget", "{t}a", "{t}b")

			c.exec("set {t}c 1; flushdb; dbsize", "*3 +OK +OK :0")
			for _, other := range []string{"{t}b", "b"} { // as a program, and as single operations
				got := c.say("reset\r\n" + inMulti("get {t}a\r\nhello 3\r\nget "+other+"\r\n"))
				if !strings.Contains(got, "*3 $-1 %7 ") || !strings.HasSuffix(got, " _") {
					t.Errorf("around HELLO 3: got %s", got)
				}
			}
		}
	})
}

func TestWaitInTransactionCountsItsWrites(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		startDoors(t, 2)[0].talk(t).exec("incr {t}a; wait 1 0; incr {t}b", "*3 :1 :1 :1")
	})
}

// A login inside a transaction changes the permissions of the later commands only.
func TestLoginInTransaction(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d, login := withTokens(t)
		writer := login(access.Grant{Role: access.Client, Name: "writer", All: access.WriteAll})
		reader := login(access.Grant{Role: access.Client, Name: "reader", Read: []string{"l"}})
		c := d.talk(t)
		for i, test := range [][3]string{{writer, writer, "*3 :1 +OK :2"}, {writer, reader, "*3 :3 +OK -NOPERM"}, {reader, writer, "*3 -NOPERM"}} {
			if got := c.say(test[0] + inMulti("rpush l a\r\n", test[1], "rpush l b\r\n")); !strings.Contains(got, test[2]) {
				t.Errorf("case %d: got %s, want %s", i, got, test[2])
			}
		}
		// SET is not a program, so this server checks the permission instead of the owner.
		for i, test := range [][3]string{{writer, reader, "*3 +OK +OK -NOPERM"}, {reader, writer, " +OK +OK +PONG"}} {
			if got := c.say(test[0] + inMulti("set a 1\r\n", test[1], "set b 1\r\n") + "ping\r\n"); !strings.Contains(got, test[2]) {
				t.Errorf("SET, case %d: got %s, want %s", i, got, test[2])
			}
		}
	})
}
