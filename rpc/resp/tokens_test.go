package resp

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/door"
)

// withTokens returns a frontend that requires tokens, and a function that returns the AUTH command for a grant.
func withTokens(t *testing.T) (d *Door, login func(access.Grant) string) {
	p, secrets := doortest.New(t), access.NewKeys([]access.Secret{{1}})
	keys := localKeys(p)
	keys.Guard = access.NewGuard(access.NewCertificates(secrets, access.CertificateOptions{Now: time.Now}))
	keys.Bounds = func(db int) (door.Bound, bool) {
		return door.Bound{Policy: "allkeys-lru", Bytes: 7777, Share: 7777, Used: 7777, Evicted: 7777}, db == 1
	}
	return newDoor(t, p, Config{Keys: keys, AllowFlush: true}), func(g access.Grant) string {
		token, err := secrets.NewToken(g, time.Now(), 0)
		if err != nil {
			t.Fatal(err)
		}
		return bulks("auth", token.Text())
	}
}

// openToAll lists the commands that any token may use, because they concern only its own connection, or nothing that
// belongs to another client. Every other command must refuse a token for another prefix.
var openToAll = strings.Fields(`
	acl|whoami asking auth bgsave client|getname client|id client|info client|kill client|list client|no-evict client|no-touch
	client|caching client|reply client|setinfo client|setname client|tracking cluster|info cluster|keyslot cluster|myid cluster|nodes
	cluster|shards cluster|slots command command|count command|docs command|getkeys command|info command|list config|get
	discard echo exec function|flush hello info lastsave latency|latest latency|reset module|list multi ping
	pubsub|channels pubsub|shardchannels punsubscribe quit readonly readwrite reset role save script|exists script|kill
	script|load select sunsubscribe time unsubscribe unwatch wait`)

// No command lets a token for one prefix read or change the keys of another prefix, or learn whether they exist. That
// holds in transactions and scripts too, and if the command also names keys of the token's own prefix.
func TestEveryCommandRefusesAnotherPrefix(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d, login := withTokens(t)
		exchange := serveOnce(t, door.Config{Open: d.Session})
		auth := login(access.Grant{Role: access.Client, Name: "shop", Write: []string{"{t}shop/"}})
		operator := d.talk(t)
		operator.send(login(access.Grant{Role: access.Operator, Name: "ann"}))
		const secret = "classified"
		watch := []string{"watch", "{t}bank/n", "{t}bank/n1"}
		for _, kind := range keyTypes {
			fillKey(operator, kind, "{t}bank/"+string(kind), 2, secret)
			watch = append(watch, "{t}bank/"+string(kind))
		}
		operator.ask("set", "{t}bank/"+secret, "v")
		operator.ask("client", "setname", secret)
		operator.ask("config", "set", "slowlog-log-slower-than", "0")
		operator.say(bulks("eval", "return redis.error_reply('"+strings.ToUpper(secret)+" x')", "0"))
		sha := strings.Fields(operator.ask("script", "load", "return redis.call('get', KEYS[1])"))[1]
		words := strings.NewReplacer("BIG", "v", "SHA", sha, "MAX", "100", "LASTBYTE", "1", "LASTBIT", "1", "GLOB", "*", "-170000", "-9",
			"PAYLOAD", payloadOf(node.List, nil))

		for _, s := range allSamples(t, d) {
			// send runs the sample in all three ways. Its keys have the prefix, except the one at the position own.
			send := func(prefix string, own int) (replies []string) {
				position := 0
				args := s.expand(1, func(word string) string {
					name, isKey := strings.CutPrefix(word, "$")
					if !isKey {
						return words.Replace(word)
					}
					if position++; position == own {
						return "{t}shop/" + name
					}
					return prefix + name
				})
				script := append([]string{"eval", "return redis.call(unpack(ARGV))", "1", "{t}shop/"}, args...)
				for _, request := range []string{bulks(args...), inMulti(bulks(args...)), bulks(script...)} {
					reply := exchange(auth + request)
					if strings.Contains(strings.ToLower(reply), secret) {
						t.Errorf("%q: got %.200q", request, reply)
					}
					replies = append(replies, reply)
				}
				return replies
			}
			operator.ask(watch...)
			replies := send("{t}bank/", 0)
			if open := slices.Contains(openToAll, s.name) || strings.HasSuffix(s.name, "|help"); !open {
				if !strings.Contains(replies[0], "-NOPERM") || !hasError(replies[1]) || !hasError(replies[2]) {
					t.Errorf("%s: got %.150q, want NOPERM", s.name, replies)
				}
				if missing := send("{t}none/", 0); !slices.Equal(replies, missing) {
					t.Errorf("%s: got %.150q for existing keys, but %.150q for missing ones", s.name, replies, missing)
				}
			}
			if keys := strings.Count(strings.Join(s.words, " "), "$"); keys > 1 {
				for own := 1; own <= keys; own++ {
					for _, kind := range keyTypes {
						if slices.Contains(s.words, "$"+string(kind)) {
							fillKey(operator, kind, "{t}shop/"+string(kind), 2, "v")
						}
					}
					send("{t}bank/", own)
					if copied := operator.say("exists {t}shop/n\r\ndel {t}shop/n\r\n"); copied != ":0 :0" {
						t.Errorf("%s has stored a result that depends on keys of another prefix", s.name)
					}
				}
			}
			if got := operator.say("multi\r\nexec\r\n"); got != "+OK *0" {
				t.Fatalf("%s has changed a key of another prefix: %s", s.name, got)
			}
		}
	})
}

// INFO shows the size of a bounded database only to tokens that may count its keys.
func TestInfoHidesOtherDatabases(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d, login := withTokens(t)
		for db, sees := range map[int]bool{1: true, 2: false} {
			c := d.talk(t)
			c.send(login(access.Grant{Role: access.Client, Name: "shop", All: access.ReadAll, Databases: []int{db}}) + "select 1\r\n")
			for _, request := range []string{"info memory", "info stats", "config get maxmemory"} {
				if got := c.say(request + "\r\n"); (strings.Contains(got, ":7777 ") || strings.HasSuffix(got, " 7777")) != sees {
					t.Errorf("%s with a token for database %d: got %s", request, db, got)
				}
			}
		}
	})
}
