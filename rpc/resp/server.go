package resp

import (
	"context"
	"strconv"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/lua"
)

var serverCommands = []command{
	clientCommand,
	clusterCommand,
	commandCommand,
	configCommand,
	infoCommand,
	{spec: spec{Name: "time", Arity: 1, Flags: redis.Fast, Group: "server", Since: "2.6.0"}, mode: stateless, serve: now},
	{
		spec: spec{
			Name: "role", Arity: 1, Flags: redis.Admin | redis.NoScript | redis.Fast, Group: "server", Since: "2.8.12",
			Differs: "reports a master and lists no replicas, except on the [replica port](sentinel.md#reading-from-replicas)",
		},
		serve: role,
	},
	{
		spec: spec{
			Name: "lastsave", Arity: 1, Flags: redis.Admin | redis.Fast, Group: "server", Since: "1.0.0",
			Differs: "always 0, because Chord writes no RDB file",
		},
		serve: zero,
	},
	{
		spec: spec{
			Name: "save", Arity: 1, Flags: redis.Admin | redis.NoScript, Group: "server", Since: "1.0.0",
			Differs: "fails, because Chord writes no RDB file. Use [`chord snapshot save`](backup.md) or `chord export`",
		},
		serve: save,
	},
	{
		spec: spec{
			Name: "bgsave", Syntax: "[SCHEDULE]", Arity: -1, Flags: redis.Admin | redis.NoScript, Group: "server", Since: "1.0.0",
			Differs: "fails, because Chord writes no RDB file. Use [`chord snapshot save`](backup.md) or `chord export`",
		},
		serve: save,
	},
	{
		spec: spec{
			Name: "wait", Syntax: "numreplicas timeout", Arity: 3, Flags: redis.NoScript, Group: "generic", Since: "3.0.0",
			Differs: "counts the replicas that have all successful writes of the connection, without the servers that own the keys. See [Waiting for replicas](#waiting-for-replicas)",
		},
		serve: wait,
	},
	{
		spec: spec{Name: "acl", Arity: -2, Group: "server", Since: "6.0.0"},
		sub:  []command{{spec: spec{Name: "acl|whoami", Arity: 2, Flags: redis.NoScript, Group: "server", Since: "6.0.0"}, serve: whoAmI}},
	},
	{
		spec: spec{Name: "memory", Arity: -2, Group: "server", Since: "4.0.0"},
		sub:  []command{{spec: redis.MemoryUsage}},
	},
	{
		spec: spec{Name: "module", Arity: -2, Group: "server", Since: "4.0.0"},
		sub:  []command{{spec: spec{Name: "module|list", Arity: 2, Flags: redis.Admin | redis.NoScript, Group: "server", Since: "4.0.0"}, serve: nothing}},
	},
	{
		spec: spec{Name: "function", Arity: -2, Group: "scripting", Since: "7.0.0"},
		sub: []command{
			{
				spec: spec{
					Name: "function|flush", Syntax: "[ASYNC | SYNC]", Arity: -2, Flags: redis.Write | redis.NoScript, Group: "scripting", Since: "7.0.0",
					Differs: "does nothing, because functions are not supported",
				},
				serve: done,
			},
		},
	},
	slowlogCommand,
	{
		spec: spec{Name: "latency", Arity: -2, Group: "server", Since: "2.8.13"},
		sub: []command{
			{
				spec:  spec{Name: "latency|latest", Arity: 2, Flags: redis.Admin | redis.NoScript, Group: "server", Since: "2.8.13", Differs: "always empty"},
				serve: nothing,
			},
			{
				spec:  spec{Name: "latency|reset", Syntax: "[event ...]", Arity: -2, Flags: redis.Admin | redis.NoScript, Group: "server", Since: "2.8.13"},
				serve: zero,
			},
		},
	},
}

// redisVersion is the version reported to clients, which use it to decide what commands they can send.
const redisVersion = lua.Version

func done(_ context.Context, s *session, _ [][]byte)    { s.OK() }
func zero(_ context.Context, s *session, _ [][]byte)    { s.Integer(0) }
func nothing(_ context.Context, s *session, _ [][]byte) { s.Array(0) }

func whoAmI(_ context.Context, s *session, _ [][]byte) { s.Text(s.client.get().user()) }

func now(_ context.Context, s *session, _ [][]byte) { writeTime(&s.Reply, time.Now()) }

func writeTime(w *redis.Reply, t time.Time) {
	w.Array(2)
	w.Text(strconv.FormatInt(t.Unix(), 10))
	w.Text(strconv.Itoa(t.Nanosecond() / 1000))
}

// errNoSnapshot makes a backup job fail. After a success, the job would copy a missing or outdated dump.rdb.
const errNoSnapshot redis.Error = "ERR Chord writes no RDB file; use 'chord snapshot save' or 'chord export dump.rdb', with --single-shard for those databases"

func save(_ context.Context, s *session, _ [][]byte) { s.Fail(errNoSnapshot) }
