package resp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis"
)

// bulks is a command as client libraries send it.
func bulks(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, a := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(a), a)
	}
	return b.String()
}

func (c talk) want(want string, args ...string) {
	c.t.Helper()
	if got := c.say(bulks(args...)); got != want {
		c.t.Errorf("%q: got %s, want %s", args, got, want)
	}
}

func TestScripts(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		const one = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // of "return 1"
		c.want("-NOSCRIPT No matching script. Please use EVAL.", "evalsha", one, "0")
		c.want("$40 "+one, "script", "load", "return 1")
		c.want(":1", "evalsha", strings.ToUpper(one), "0")
		c.want("*2 :1 :0", "script", "exists", one, "x")
		c.want("+OK", "script", "flush")
		c.want("-NOSCRIPT No matching script. Please use EVAL.", "evalsha_ro", one, "1", "k")
		c.want("-ERR value is not an integer or out of range", "eval", "return 1", "x")
		c.want("-ERR Number of keys can't be negative", "eval", "return 1", "-1")
		c.want("-ERR Number of keys can't be greater than number of args", "eval", "return 1", "2", "a")
		c.want("-"+string(redis.ErrCrossSlot), "eval", "return 1", "2", "a", "b")
		c.want("-ERR Error compiling script (new function): user_script:1: syntax error near '<eof>'", "eval", "return (", "0")
		c.want("*4 $1 k $1 a $1 b $4 PONG", "eval", "return {KEYS[1], ARGV[1], ARGV[2], redis.call('ping').ok}", "1", "k", "a", "b")

		// Whatever a script writes is there, and visible to it, also if it fails afterwards.
		c.want("*3 :5 $1 5 :100", "eval", "return {redis.call('incrby', KEYS[1], ARGV[1]), redis.call('get', KEYS[1]), redis.call('expire', KEYS[1], 100) * redis.call('ttl', KEYS[1])}", "1", "n", "5")
		c.want(":100", "ttl", "n")
		if got := c.say(bulks("eval", "redis.call('set', KEYS[1], 'x') return redis.call('incr', KEYS[1])", "1", "n")); !strings.HasPrefix(got, "-ERR value is not an integer or out of range script: ") {
			t.Errorf("got %s", got)
		}
		c.want("$1 x", "get", "n")
		if got := c.say(bulks("eval", "redis.call('set', KEYS[1], 'y') while true do end", "1", "n")); !strings.Contains(got, "too many steps") {
			t.Errorf("got %s", got)
		}
		c.want("$1 x", "get", "n")

		// Keys with other tags are other processes'.
		for _, s := range []string{"redis.call('set', 'other', 1)", "redis.call('del', KEYS[1], 'other')"} {
			if got := c.say(bulks("eval", s, "1", "n")); !strings.HasPrefix(got, string("-"+redis.ErrCrossSlot)) {
				t.Errorf("%s: got %s", s, got)
			}
		}
		c.want("*2 :1 $-1", "eval", "return {redis.call('del', KEYS[1], KEYS[1]), redis.call('get', KEYS[1])}", "1", "n")
		for s, want := range map[string]string{
			"redis.call('nosuch')":              "-ERR Unknown Redis command called from script",
			"redis.call('get')":                 "-ERR Wrong number of args calling Redis command from script",
			"redis.call('multi')":               "-ERR This Redis command is not allowed from script",
			"redis.call('eval', 'return 1', 0)": "-ERR This Redis command is not allowed from script",
			"redis.call('flushall')":            "-ERR This Redis command is not allowed from script",
		} {
			if got := c.say(bulks("eval", s, "0")); !strings.HasPrefix(got, want) {
				t.Errorf("%s: got %s, want %s", s, got, want)
			}
		}
		const readOnly = "-ERR Write commands are not allowed from read-only scripts."
		for _, args := range [][]string{{"eval_ro", "return redis.call('set', KEYS[1], 1)", "1", "n"}, {"eval", "#!lua flags=no-writes\nreturn redis.call('set', KEYS[1], 1)", "1", "n"}} {
			if got := c.say(bulks(args...)); !strings.HasPrefix(got, readOnly) {
				t.Errorf("%q: got %s", args, got)
			}
		}
		c.want("$-1", "eval_ro", "return redis.call('get', KEYS[1])", "1", "n")
		c.want("*1 $1 k", "command", "getkeys", "eval", "return 1", "1", "k", "a")

		// In transactions, and in a pipeline with others.
		c.want("+OK", "multi")
		c.want("+QUEUED", "set", "n", "1")
		c.want("+QUEUED", "eval", "return redis.call('incr', KEYS[1])", "1", "n")
		c.want("+QUEUED", "incr", "n")
		c.want("*3 +OK :2 :3", "exec")
		if got, want := c.say(bulks("incr", "n")+bulks("eval", "return redis.call('incr', KEYS[1])", "1", "n")+bulks("eval", "return 'x'", "0")+bulks("incr", "n")), ":4 :5 $1 x :6"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// The scripts of client libraries are of these shapes.
func TestScriptsOfLibraries(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)

		// A lock: taken with SET NX PX, prolonged and released by whoever has it.
		const release = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
		const prolong = `
		local token = redis.call('get', KEYS[1])
		if not token or token ~= ARGV[1] then return 0 end
		local left = redis.call('pttl', KEYS[1])
		if not left then left = 0 end
		if left < 0 then return 0 end
		local new = ARGV[2]
		if ARGV[3] == "0" then new = ARGV[2] + left end
		redis.call('pexpire', KEYS[1], new)
		return 1`
		c.want("+OK", "set", "lock", "me", "nx", "px", "10000")
		c.want(":0", "eval", release, "1", "lock", "you")
		c.want(":0", "eval", prolong, "1", "lock", "you", "5000", "0")
		c.want(":1", "eval", prolong, "1", "lock", "me", "90000", "0")
		c.want(":100", "ttl", "lock")
		c.want(":1", "eval", release, "1", "lock", "me")
		c.want(":0", "exists", "lock")

		// A counter whose time begins with the first count.
		const limit = `
		local n = redis.call('INCR', KEYS[1])
		if tonumber(n) == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
		return {n, redis.call('PTTL', KEYS[1]) > 0}`
		for i := range 3 {
			c.want(fmt.Sprintf("*2 :%d :1", i+1), "eval", limit, "1", "hits", "60000")
		}
		c.want(":60", "ttl", "hits")

		// A bucket of tokens that fills with time, kept as JSON.
		const bucket = `
		local now = redis.call('TIME')
		now = now[1] * 1000 + math.floor(now[2] / 1000)
		local rate, size, wanted = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
		local saved = redis.call('GET', KEYS[1])
		local b = saved and cjson.decode(saved) or {tokens = size, at = now}
		b.tokens = math.min(size, b.tokens + (now - b.at) * rate / 1000)
		b.at = now
		local allowed = b.tokens >= wanted
		if allowed then b.tokens = b.tokens - wanted end
		redis.call('SET', KEYS[1], cjson.encode(b), 'PX', math.ceil(size / rate * 1000))
		return {allowed and 1 or 0, tostring(math.floor(b.tokens))}`
		c.want("*2 :1 $1 3", "eval", bucket, "1", "bucket", "0.001", "10", "7")
		c.want("*2 :0 $1 3", "eval", bucket, "1", "bucket", "0.001", "10", "7")
		c.want("*2 :1 $1 0", "eval", bucket, "1", "bucket", "0.001", "10", "3")

		// Compare and set.
		const swap = "local v = redis.call('GET', KEYS[1]); if v == false and ARGV[1] == '' or v == ARGV[1] then redis.call('SET', KEYS[1], ARGV[2]); return redis.status_reply('OK') end; return redis.error_reply('CHANGED it is ' .. tostring(v))"
		c.want("+OK", "eval", swap, "1", "v", "", "1")
		c.want("-CHANGED it is 1", "eval", swap, "1", "v", "", "2")
		c.want("+OK", "eval", swap, "1", "v", "1", "2")
	})
}

// Scripts may use keys that they are not given, if all have one {tag}.
func TestScriptsFindKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		const take = `
		local id = redis.call('RPOPLPUSH', KEYS[1], KEYS[2])
		if not id then return false end
		local job = ARGV[1] .. id
		redis.call('HSET', job, 'state', 'active')
		return redis.call('HGET', job, 'body')`
		c.want(":1", "hset", "{q}:job:7", "body", "x")
		c.want(":1", "rpush", "{q}:waiting", "7")
		c.want("$1 x", "eval", take, "2", "{q}:waiting", "{q}:active", "{q}:job:")
		c.want("$-1", "eval", take, "2", "{q}:waiting", "{q}:active", "{q}:job:")
		c.want("*2 $1 x $6 active", "hmget", "{q}:job:7", "body", "state")

		c.want(":1", "eval", "return redis.call('DEL', ARGV[1])", "0", "{q}:active")
		c.want(":3", "eval", "local k = KEYS[1] redis.call('SET', k, 2) redis.call('SET', k .. 'n', 2) return redis.call('INCR', k .. 'n')", "1", "{q}:")
		c.want("$1 3", "get", "{q}:n")
		const count = "for i = 1, 50 do redis.call('INCR', '{n}' .. i) end return #KEYS"
		c.want(":0", "eval", count, "0")
		c.want(":0", "eval", count, "0")
		c.want("$1 2", "get", "{n}50")

		// Not those with other tags.
		for _, keys := range [][]string{{"0"}, {"1", "{q}:n"}} {
			args := append([]string{"eval", "redis.call('SET', '{q}:n', 9) redis.call('SET', '{r}:n', 9)"}, keys...)
			if got := c.say(bulks(args...)); !strings.HasPrefix(got, "-CROSSSLOT") {
				t.Errorf("%q: got %s", args, got)
			}
		}
		c.want("*2 $-1 $-1", "mget", "{r}:n", "k")
		// One that hides it.
		c.want("$-1", "eval", "KEYS[1] = '{q}:o' return redis.call('GET', KEYS[1])", "1", "{q}:n")

		c.want("+OK", "multi")
		c.want("+QUEUED", "set", "{q}:n", "5")
		c.want("+QUEUED", "eval", "return redis.call('INCR', ARGV[1])", "1", "{q}:x", "{q}:n")
		c.want("+QUEUED", "eval", "return redis.call('INCR', ARGV[1])", "1", "{q}:y", "{q}:m")
		c.want("*3 +OK :6 :1", "exec")
		c.want("+OK", "multi")
		c.want("+QUEUED", "set", "{r}:n", "5")
		c.want("+QUEUED", "eval", "return redis.call('INCR', ARGV[1])", "1", "{q}:x", "{q}:n")
		c.want("*2 +OK :7", "exec")
	})
}

// Clients that use SCRIPT LOAD never send the script again, so scripts from EVAL must not evict it.
func TestLoadedScriptSurvivesEvals(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		sum := strings.Fields(c.ask("script", "load", "return 'loaded'"))[1]
		for i := range 1100 {
			c.ask("eval", fmt.Sprint("return ", i), "0")
		}
		c.want("$6 loaded", "evalsha", sum, "0")
	})
}
