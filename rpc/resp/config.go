package resp

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/stream"
)

var configCommand = command{
	spec: spec{Name: "config", Arity: -2, Group: "server", Since: "2.0.0"},
	sub: []command{
		{
			spec: spec{
				Name: "config|get", Syntax: "parameter [parameter ...]", Arity: -3, Flags: redis.Admin | redis.NoScript, Group: "server", Since: "2.0.0",
				Differs: "supports only the few parameters that client libraries read",
			},
			serve: configGet,
		},
		{
			spec: spec{
				Name: "config|set", Syntax: "parameter value [parameter value ...]", Arity: -4, Flags: redis.Admin | redis.NoScript, Group: "server", Since: "2.0.0",
				Differs: "stores [`notify-keyspace-events`](#keyspace-notifications) for the whole ring. It changes `slowlog-log-slower-than`, `slowlog-max-len` and `stream-node-max-entries` on one server and until it restarts. For other parameters, it succeeds only if you set them to their current value",
			},
			serve: configSet,
		},
		{
			spec: spec{
				Name: "config|resetstat", Arity: 2, Flags: redis.Admin | redis.NoScript, Group: "server", Since: "2.0.0",
				Differs: "in an encrypted ring, it requires an operator token",
			},
			serve: configReset,
		},
	},
}

// nodeEntriesParameter applies to the commands of this server's clients, wherever their streams are.
const nodeEntriesParameter = "stream-node-max-entries"

// parameters returns the Redis parameters that clients read, with the values that describe this server.
func (s *session) parameters() [][2]string {
	d := s.door
	_, limit, policy, _ := s.eviction()
	durable := "yes"
	if d.cfg.Status != nil && d.cfg.Status().Store.DiskBytes == 0 {
		durable = "no"
	}
	var more [][2]string
	if s.standalone {
		more = [][2]string{{"cluster-enabled", "no"}}
	}
	return slices.Concat([][2]string{
		{"appendonly", durable},
		{"databases", strconv.Itoa(s.databases())},
		{"maxclients", strconv.Itoa(d.maxClients())},
		{"maxmemory", strconv.FormatInt(limit, 10)},
		{"maxmemory-policy", policy},
		{notifyEvents, ""}, // read from the ring only if it is asked for
		{"proto-max-bulk-len", strconv.Itoa(d.maxValue())},
		{"save", ""},
		{"stream-node-max-bytes", strconv.Itoa(stream.NodeBytes)},
		{nodeEntriesParameter, strconv.FormatInt(cmp.Or(d.streamNodeEntries.Load(), stream.NodeEntries), 10)},
		{"timeout", "0"},
	}, more, d.slowlog.parameters())
}

// maxPatterns limits the bytes of the patterns in CONFIG GET and COMMAND LIST.
const maxPatterns = 16 << 10

func configGet(ctx context.Context, s *session, args [][]byte) {
	if size := totalLen(args[2:]); size > maxPatterns {
		s.Fail(redis.ErrPatternCost)
		return
	}
	var found [][2]string
	for _, p := range s.parameters() {
		for _, pattern := range args[2:] {
			if redis.Match(bytes.ToLower(pattern), []byte(p[0])) {
				found = append(found, p)
				break
			}
		}
	}
	s.Map(len(found))
	for _, p := range found {
		if p[0] == notifyEvents {
			p[1] = s.door.keyEvents.get(ctx)
		}
		s.Text(p[0])
		s.Text(p[1])
	}
}

func configSet(ctx context.Context, s *session, args [][]byte) {
	args = args[2:]
	if len(args)%2 != 0 {
		s.Fail(redis.WrongArity("config|set"))
		return
	}
	var changes []func() // applied only if all parameters are valid
	var events *feed.Classes
	for ; len(args) > 0; args = args[2:] {
		name, value := strings.ToLower(string(args[0])), string(args[1])
		if name == notifyEvents {
			classes, ok := feed.ParseClasses(value)
			if !ok {
				s.Fail(errEvents)
				return
			}
			events = &classes
			continue
		}
		if set, err := s.numericSetting(name, args[1]); err != nil {
			s.Fail(err)
			return
		} else if set != nil {
			changes = append(changes, set)
			continue
		}
		switch now, known := s.parameter(name); {
		case !known:
			s.Fail(redis.Error("ERR Unknown option or number of arguments for CONFIG SET - '" + redis.Excerpt(args[0], 128) + "'"))
			return
		case now != value:
			s.Fail(redis.Error("ERR CONFIG SET failed (possibly related to argument '" + name + "') - can't set immutable config"))
			return
		}
	}
	if events != nil {
		if err := s.door.keyEvents.set(ctx, *events, s.visitor.Operates()); err != nil {
			s.Fail(failureOf(err))
			return
		}
	}
	for _, set := range changes {
		set()
	}
	s.OK()
}

// numericSetting returns a function that sets a numeric parameter to the value. It returns nil for other parameters.
func (s *session) numericSetting(name string, value []byte) (set func(), err error) {
	log := &s.door.slowlog
	n, isNumber := redis.ParseInt(value)
	var least, most int64
	switch name {
	case slowerThanParameter:
		least, most, set = -1, math.MaxInt64, func() { log.slowerThan.Store(n) }
	case maxLenParameter:
		least, most, set = 0, s.slowlogCapacity(), func() { log.setMaxLen(int(n)) }
	case nodeEntriesParameter:
		least, most, set = 1, stream.MaxNodeEntries, func() { s.door.streamNodeEntries.Store(n) }
	default:
		return nil, nil
	}
	failed := "ERR CONFIG SET failed (possibly related to argument '" + name + "') - "
	switch {
	case !s.visitor.Operates():
		return nil, errNotOperator
	case !isNumber:
		return nil, redis.Error(failed + "argument couldn't be parsed into an integer")
	case n < least || n > most:
		return nil, redis.Error(fmt.Sprintf("%sargument must be between %d and %d inclusive", failed, least, most))
	}
	return set, nil
}

// parameter returns the value of a parameter, and whether there is such a parameter.
func (s *session) parameter(name string) (value string, known bool) {
	for _, p := range s.parameters() {
		if p[0] == name {
			return p[1], true
		}
	}
	return "", false
}

func configReset(_ context.Context, s *session, _ [][]byte) {
	if !s.visitor.Operates() {
		s.Fail(redis.Error("NOPERM the statistics are shared by all clients, so resetting them requires an operator token"))
		return
	}
	s.door.resetStats()
	s.OK()
}
