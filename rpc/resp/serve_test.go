package resp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/rpc/door"
)

// Replies are those of a Redis 7.0.15 or, where that has none, of its documentation.
func TestReplies(t *testing.T) {
	for _, lines := range [][][2]string{
		{
			{"set k 1 ex 100", "+OK"},
			{"incr k", ":2"},
			{"ttl k", ":100"},
			{"set k v nx get", "$1 2"},
			{"getdel k", "$1 2"},
			{"get k", "$-1"},
			{"set k v ifeq x", "$-1"},
			{"set k v ifne x", "+OK"},
			{"set k '' ifeq v", "+OK"},
			{"digest k", "$16 2d06800538d394c2"},
			{"delex k ifdeq 2D06800538D394C2", ":1"},
			{"delex k ifeq w", ":0"},
			{"get k k", "-ERR wrong number of arguments for 'get' command"},
			{"nosuch a 'b c'", "-ERR unknown command 'nosuch', with args beginning with: 'a' 'b c'"},
		},
		{
			{"mset a 1 b 2", "+OK"},
			{"mset a 1 b", "-ERR wrong number of arguments for 'mset' command"},
			{"mget a x b", "*3 $1 1 $-1 $1 2"},
			{"mset a 3 b 4 a 1 b 2", "+OK"},
			{"exists a a x", ":2"},
			{"del a a b x", ":2"},
			{"set '' v", "-ERR empty keys are not supported"},
			{`get "\x00chord.db"`, `-ERR keys that begin with \x00chord. are reserved for internal use`},
		},
		{
			{"select 3", "+OK"},
			{"set k v", "+OK"},
			{"keys *", "*1 $1 k"},
			{"select 0", "+OK"},
			{"keys *", "*0"},
			{"dbsize", ":0"},
			{"randomkey", "$-1"},
			{"select 32", "-ERR DB index is out of range"},
			{"flushall", "+OK"},
			{"select 3", "+OK"},
			{"dbsize", ":0"},
		},
		{
			{"hello 4", "-NOPROTO unsupported protocol version"},
			{"hello 3 setname me", "%7 $6 server $5 redis $7 version $5 7.2.0 $5 proto :3 $2 id :1 $4 mode $10 standalone $4 role $6 master $7 modules *0"},
			{"get k", "_"},
			{"client getname", "$2 me"},
			{"config set appendonly maybe", "-ERR CONFIG SET failed (possibly related to argument 'appendonly') - can't set immutable config"},
			{"config get maxmemory-policy", "%1 $16 maxmemory-policy $10 noeviction"},
			{"client reply skip", ""},
			{"ping", ""},
			{"ping", "+PONG"},
			{"client reply off", ""},
			{"get k", ""},
			{"client reply on", "+OK"},
			{"client foo", "-ERR unknown subcommand 'foo'. Try CLIENT HELP."},
			{"memory help", "*3 +MEMORY <subcommand> [<arg> [value] [opt] ...]. Subcommands are: +USAGE key [SAMPLES count] +HELP"},
			{"client id x", "-ERR wrong number of arguments for 'client|id' command"},
			{"client tracking off", "+OK"},
			{"reset", "+RESET"},
			{"get k", "$-1"},
			{"auth x", "-ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"},
			{"auth default x", "+OK"},
			{"auth me x", "-WRONGPASS invalid username-password pair or user is disabled."},
		},
		{
			{"cluster keyslot {user:1}:name", ":10778"},
			{"cluster countkeysinslot 10778", ":0"},
			{"set {user:1}:name x", "+OK"},
			{"cluster countkeysinslot 10778", ":1"},
			{"cluster getkeysinslot 10778 9", "*1 $13 {user:1}:name"},
			{"flushdb", "+OK"},
			{"cluster countkeysinslot 16384", "-ERR Invalid slot or number of keys"},
		},
		{
			{"scan x", "-ERR invalid cursor"},
			{"scan 0 count 0", "-ERR syntax error"},
			{"scan 9007199254740992", "*2 $1 0 *0"},
			{"set k v", "+OK"},
			{"scan 0 match k type string", "*2 $1 0 *1 $1 k"},
			{"scan 0 type list", "*2 $1 0 *0"},
			{"scan 0 match x", "*2 $1 0 *0"},
			{"command getkeys mset a 1 b 2", "*2 $1 a $1 b"},
			{"command getkeys zunionstore to 2 a b", "*3 $2 to $1 a $1 b"},
			{"command info nosuch", "*1 *-1"},
			{"command list filterby pattern client|i*", "*2 $9 client|id $11 client|info"},
			{"command list filterby aclcat transactions", "*5 $7 discard $4 exec $5 multi $7 unwatch $5 watch"},
			{"command list filterby module x", "*0"},
			{"memory usage k", ":102"},
		},
		{
			{"setbit k 8388608 1", "-ERR bit offset is not an integer or out of range; the size of a value is limited by chordd --max-value-bytes"},
			{"bitfield k set u8 8388601 1", "-ERR bit offset is not an integer or out of range; the size of a value is limited by chordd --max-value-bytes"},
			{"setrange k 1048576 x", "-ERR string exceeds maximum allowed size (proto-max-bulk-len); the size of a value is limited by chordd --max-value-bytes"},
			{"setbit k 8388607 1", ":0"},
			{"append k x", "-ERR the value would have 1048577 bytes, but the limit is 1048576; the size of a value is limited by chordd --max-value-bytes"},
			{"strlen k", ":1048576"},
			{"watch k", "+OK"},
			{"set k x", "+OK"},
			{"multi", "+OK"},
			{"exec", "*-1"},
		},
	} {
		t.Run(lines[0][0], func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := start(t).talk(t)
				for _, line := range lines {
					if got := c.say(line[0] + "\r\n"); got != line[1] {
						t.Errorf("%s: got %s, want %s", line[0], got, line[1])
					}
				}
			})
		})
	}
}

// SCAN finds each key once, whatever the size of a page.
func TestScan(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		const keys = 300
		for i := range keys {
			c.say(fmt.Sprintf("set key:%d x\r\n", i))
		}
		for _, count := range []int{1, 7, 1000} {
			seen, cursor := make(map[string]int), "0"
			for {
				words := strings.Fields(c.say(fmt.Sprintf("scan %s count %d\r\n", cursor, count)))
				for i := 5; i < len(words); i += 2 {
					seen[words[i]]++
				}
				if cursor = words[2]; cursor == "0" {
					break
				}
			}
			for key, times := range seen {
				if times != 1 {
					t.Errorf("%s came %d times in pages of %d", key, times, count)
				}
			}
			if len(seen) != keys {
				t.Errorf("found %d keys in pages of %d", len(seen), count)
			}
		}
	})
}

// A page in somebody's browser can make it send a request here, with commands in its body.
func TestBrowser(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		for _, head := range []string{"POST / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: localhost:6379\r\n"} {
			c := d.direct(t)
			var r door.Run
			in := []byte(head + "\r\nset k v\r\n")
			c.s.Serve(t.Context(), in, &r)
			if !r.Close {
				t.Errorf("%q: the connection goes on", head)
			}
			if got := d.talk(t).say("get k\r\n"); got != "$-1" {
				t.Errorf("%q: the command behind it was carried out", head)
			}
		}
	})
}

func TestErrorsAreOneLine(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		if got := c.send("*4\r\n$6\r\nexpire\r\n$1\r\nk\r\n$1\r\n1\r\n$7\r\na\r\nb\r\n\n\r\n"); got != "-ERR Unsupported option a  b\r\n" {
			t.Errorf("got %q", got)
		}
	})
}
