package resp

import (
	"bytes"
	"context"
	"strconv"
	"time"

	"github.com/chordkv/chord/internal/redis/lua"
)

var serverCommands = []command{
	clientCommand,
	clusterCommand,
	commandCommand,
	configCommand,
	infoCommand,
	{name: "time", arity: 1, flags: fast | aside, group: "server", since: "2.6.0", serve: now},
	{name: "role", arity: 1, flags: admin | noscript | fast, group: "server", since: "2.8.12", serve: role, differs: "always a master without replicas"},
	{name: "lastsave", arity: 1, flags: admin | fast, group: "server", since: "1.0.0", serve: lastSave, differs: "what is acknowledged is saved already"},
	{name: "save", arity: 1, flags: admin | noscript, group: "server", since: "1.0.0", serve: save, differs: "what is acknowledged is saved already"},
	{name: "bgsave", syntax: "[SCHEDULE]", arity: -1, flags: admin | noscript, group: "server", since: "1.0.0", serve: backgroundSave, differs: "what is acknowledged is saved already"},
	{
		name: "wait", syntax: "numreplicas timeout", arity: 3, flags: noscript, group: "generic", since: "3.0.0", serve: wait,
		differs: "says at once how many more copies have the last write",
	},
	{
		name: "acl", arity: -2, group: "server", since: "6.0.0",
		sub: []command{{name: "acl|whoami", arity: 2, flags: noscript, group: "server", since: "6.0.0", serve: whoAmI}},
	},
	{
		name: "memory", arity: -2, group: "server", since: "4.0.0",
		sub: []command{{
			name: "memory|usage", syntax: "key [SAMPLES count]", arity: -3, flags: readonly | bare, keys: keys{2, 2, 1}, group: "server", since: "4.0.0",
			key: memoryUsage, differs: "about what each copy takes",
		}},
	},
	{
		name: "module", arity: -2, group: "server", since: "4.0.0",
		sub: []command{{name: "module|list", arity: 2, flags: admin | noscript, group: "server", since: "4.0.0", serve: nothing}},
	},
	{
		name: "function", arity: -2, group: "scripting", since: "7.0.0",
		sub: []command{
			{name: "function|flush", syntax: "[ASYNC | SYNC]", arity: -2, flags: write | noscript, group: "scripting", since: "7.0.0", serve: done, differs: "there are no functions"},
		},
	},
	{
		name: "slowlog", arity: -2, group: "server", since: "2.2.12",
		sub: []command{
			{name: "slowlog|get", syntax: "[count]", arity: -2, flags: admin, group: "server", since: "2.2.12", serve: nothing, differs: "always empty"},
			{name: "slowlog|len", arity: 2, flags: admin, group: "server", since: "2.2.12", serve: zero},
			{name: "slowlog|reset", arity: 2, flags: admin, group: "server", since: "2.2.12", serve: done},
		},
	},
	{
		name: "latency", arity: -2, group: "server", since: "2.8.13",
		sub: []command{
			{name: "latency|latest", arity: 2, flags: admin | noscript, group: "server", since: "2.8.13", serve: nothing, differs: "always empty"},
			{name: "latency|reset", syntax: "[event ...]", arity: -2, flags: admin | noscript, group: "server", since: "2.8.13", serve: zero},
		},
	},
}

// redisVersion is what clients are told: they look at it to know which commands there are.
const redisVersion = lua.Version

func done(_ context.Context, s *session, _ [][]byte)    { s.ok() }
func zero(_ context.Context, s *session, _ [][]byte)    { s.integer(0) }
func nothing(_ context.Context, s *session, _ [][]byte) { s.array(0) }

func whoAmI(_ context.Context, s *session, _ [][]byte) { s.text(s.client.get().user()) }

func now(_ context.Context, s *session, _ [][]byte) { s.time(time.Now()) }

func (w *reply) time(t time.Time) {
	w.array(2)
	w.text(strconv.FormatInt(t.Unix(), 10))
	w.text(strconv.Itoa(t.Nanosecond() / 1000))
}

func role(_ context.Context, s *session, _ [][]byte) {
	s.array(3)
	s.text("master")
	s.integer(0)
	s.array(0)
}

func lastSave(_ context.Context, s *session, _ [][]byte) { s.integer(time.Now().Unix()) }

func save(_ context.Context, s *session, _ [][]byte) { s.ok() }

func backgroundSave(_ context.Context, s *session, args [][]byte) {
	if len(args) > 2 || len(args) == 2 && !bytes.EqualFold(args[1], []byte("schedule")) {
		s.fail(errSyntax)
		return
	}
	s.status("Background saving started")
}

func memoryUsage(args [][]byte) (change, error) {
	const record = 100 // bytes of a record besides its key and value
	name := int64(len(args[0]))
	if len(args) > 1 {
		if n, ok := parseInt(args[len(args)-1]); len(args) != 3 || !bytes.EqualFold(args[1], []byte("samples")) || !ok || n < 0 {
			return nil, errSyntax
		}
	}
	return func(v *value, w *reply) {
		if !v.found {
			w.null()
			return
		}
		w.integer(int64(v.size) + name + record)
	}, nil
}

func wait(_ context.Context, s *session, args [][]byte) {
	_, ok := parseInt(args[1])
	timeout, ok2 := parseInt(args[2])
	switch {
	case !ok:
		s.fail(errInteger)
	case !ok2:
		s.fail(failure("ERR timeout is not an integer or out of range"))
	case timeout < 0:
		s.fail(failure("ERR timeout is negative"))
	default:
		s.integer(int64(s.copies))
	}
}
