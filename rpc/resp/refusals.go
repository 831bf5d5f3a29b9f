package resp

import (
	"strings"

	"github.com/chordkv/chord/internal/redis"
)

// alternatives says what to use instead of the commands that Chord deliberately lacks. They are not in the command
// table, so COMMAND does not list them.
var alternatives = []struct{ commands, advice string }{
	{"monitor", "use 'chord top' to see hot keys and slow commands, or 'chord watch' to follow changes"},
	{"sync psync replconf", "Chord has no replication stream; use 'chord export dump.rdb', with --single-shard for those databases, to get a snapshot for Redis"},
	{"replicaof slaveof", "use 'chordd --join' to add a server, or 'chord import' to load a snapshot of Redis"},
	{"failover cluster|failover client|pause client|unpause", "failover is automatic; use 'chord drain' before maintenance"},
	{"shutdown", "send SIGTERM to stop chordd, or use 'chord leave' to remove a server from the ring"},
	{"bgrewriteaof", "Chord has no append-only file; use 'chord snapshot save' or 'chord export'"},
	{"waitaof", "with 'chordd --sync always', the default, an acknowledged write is already on disk"},
	{"config|rewrite", "put settings in the file of 'chordd --config'"},
	{
		"acl|cat acl|deluser acl|dryrun acl|genpass acl|getuser acl|list acl|load acl|log acl|save acl|setuser acl|users",
		"Chord has tokens instead of users; use 'chordd token', 'chord access' and 'chord revoke'",
	},
	{
		"cluster|addslots cluster|addslotsrange cluster|bumpepoch cluster|delslots cluster|delslotsrange cluster|flushslots " +
			"cluster|forget cluster|meet cluster|replicate cluster|reset cluster|set-config-epoch cluster|setslot",
		"Chord assigns slots itself; use 'chordd --join' to add a server, and 'chord leave' to remove one",
	},
	{"migrate move", "use DUMP and RESTORE to copy a key, or 'chord export' and 'chord import' to copy many"},
	{
		"hexpire hexpireat hexpiretime hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl httl",
		"hash-field TTLs are not supported; use EXPIRE on the whole hash, or a key for each field",
	},
	{"swapdb", "let clients SELECT the other database, or use RENAME to replace single keys"},
	{"object", "use TYPE and MEMORY USAGE to inspect a key, or 'chord top' to find hot keys"},
	{"debug memory|doctor memory|stats latency|doctor", "use INFO, 'chord status' or 'chord doctor'"},
	{"latency|graph latency|histogram latency|history", "use SLOWLOG, 'chord top', or /metrics on the admin port"},
	{"client|unblock", "use CLIENT KILL, or give the blocking command a timeout"},
	{
		"fcall fcall_ro function|delete function|dump function|kill function|list function|load function|restore function|stats " +
			"module|load module|loadex module|unload",
		"Chord has no functions or modules; use Lua scripts with EVAL",
	},
}

// adviceFor maps the lowercase names in alternatives to their advice.
var adviceFor = func() map[string]string {
	all := make(map[string]string)
	for _, a := range alternatives {
		for name := range strings.FieldsSeq(a.commands) {
			all[name] = a.advice
		}
	}
	return all
}()

// unknownCommand returns the error for a command that is not in the table. Even with advice, it begins like that of
// Redis, because clients recognize a missing feature by those words.
func unknownCommand(args [][]byte) error {
	name := redis.Excerpt(args[0], 128)
	if advice, ok := adviceFor[strings.ToLower(name)]; ok {
		return redis.Error("ERR unknown command '" + name + "'; " + advice)
	}
	return redis.UnknownCommand(args)
}

// unknownSubcommand is like unknownCommand, for a subcommand of parent.
func unknownSubcommand(parent *command, arg []byte) error {
	name := redis.Excerpt(arg, 128)
	if advice, ok := adviceFor[parent.Name+"|"+strings.ToLower(name)]; ok {
		return redis.Error("ERR unknown subcommand '" + name + "'; " + advice)
	}
	return redis.Error("ERR unknown subcommand '" + name + "'. Try " + strings.ToUpper(parent.Name) + " HELP.")
}
