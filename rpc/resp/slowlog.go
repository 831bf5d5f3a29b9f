package resp

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
)

var slowlogCommand = command{
	spec: spec{Name: "slowlog", Arity: -2, Group: "server", Since: "2.2.12"},
	sub: []command{
		{
			spec: spec{
				Name: "slowlog|get", Syntax: "[count]", Arity: -2, Flags: redis.Admin, Group: "server", Since: "2.2.12",
				Differs: "each server logs the commands of its own clients. A duration includes replication, and the commands of a pipeline or transaction are timed together, so only those that may be slow are logged. In an encrypted ring, it requires an operator token",
			},
			serve: slowlogGet,
		},
		{
			spec: spec{
				Name: "slowlog|len", Arity: 2, Flags: redis.Admin, Group: "server", Since: "2.2.12",
				Differs: "in an encrypted ring, it requires an operator token",
			},
			serve: slowlogLen,
		},
		{
			spec: spec{
				Name: "slowlog|reset", Arity: 2, Flags: redis.Admin, Group: "server", Since: "2.2.12",
				Differs: "in an encrypted ring, it requires an operator token",
			},
			serve: slowlogReset,
		},
	},
}

// The parameters of the slow log, with Redis's defaults.
const (
	slowerThanParameter = "slowlog-log-slower-than"
	maxLenParameter     = "slowlog-max-len"

	defaultSlowerThan = 10_000
	defaultMaxLen     = 128
	// The highest permitted value of slowlog-max-len is between these two; see slowlogCapacity.
	minMaxLen, maxMaxLen = 1000, 10_000
	// entryBytes is the most memory that an entry needs for its abbreviated arguments and the client's name.
	entryBytes = 7 << 10
	// maxLoggedPerSecond keeps the log from slowing down an overloaded server, on which every command is slow.
	maxLoggedPerSecond = 1000
)

const errNotOperator redis.Error = "NOPERM the slow log contains other clients' keys and arguments, so it requires an operator token"

// slowlog holds the latest commands that took at least a given time.
type slowlog struct {
	slowerThan atomic.Int64 // microseconds; a negative value disables the log
	fullAt     atomic.Int64 // the Unix time of the second in which maxLoggedPerSecond was reached

	mu      sync.Mutex
	maxLen  int
	entries []activity.Command // a ring buffer that grows up to maxLen
	oldest  int                // index in entries
	nextID  int64
	second  int64
	logged  int // in that second
}

func (l *slowlog) init() {
	l.slowerThan.Store(defaultSlowerThan)
	l.maxLen = defaultMaxLen
}

// slowlogCapacity returns how many entries fit into a quarter of the budget for reads.
func (s *session) slowlogCapacity() int64 {
	return int64(min(max(s.Memory.PoolSize()/4/entryBytes, minMaxLen), maxMaxLen))
}

func (l *slowlog) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.entries)
}

func (l *slowlog) wants(took time.Duration) bool {
	limit := l.slowerThan.Load()
	return limit >= 0 && took.Microseconds() >= limit
}

// add logs a command. It reports false if no more commands are logged for now. With a threshold of 0, the user has
// asked for every command, so there is no limit.
func (l *slowlog) add(from activity.Origin, cmd *command, args [][]byte, took time.Duration, now time.Time) bool {
	if l.fullAt.Load() == now.Unix() && l.slowerThan.Load() != 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.second != now.Unix() {
		l.second, l.logged = now.Unix(), 0
	}
	if l.logged++; l.logged == maxLoggedPerSecond {
		l.fullAt.Store(l.second)
	}
	var entry *activity.Command
	switch {
	case l.maxLen == 0:
		return false
	case len(l.entries) < l.maxLen:
		l.entries = append(l.entries, activity.Command{})
		entry = &l.entries[len(l.entries)-1]
	default:
		entry, l.oldest = &l.entries[l.oldest], (l.oldest+1)%len(l.entries)
	}
	entry.Origin, entry.At, entry.Took = from, now, took
	entry.SetArgs(withoutSecrets(cmd, args))
	l.nextID++
	return true
}

// latest returns copies of up to n entries, oldest first, and the ID of the first.
func (l *slowlog) latest(n int) (entries []activity.Command, firstID int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	entries = l.copyLatest(n)
	return entries, l.nextID - int64(len(entries))
}

// copyLatest returns copies of up to n entries, oldest first. The caller holds the lock.
func (l *slowlog) copyLatest(n int) (entries []activity.Command) {
	for i := max(len(l.entries)-n, 0); i < len(l.entries); i++ {
		entries = append(entries, l.entries[(l.oldest+i)%len(l.entries)].Clone())
	}
	return entries
}

func (l *slowlog) setMaxLen(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries, l.oldest, l.maxLen = l.copyLatest(n), 0, n
}

// parameters returns the log's parameters for CONFIG GET.
func (l *slowlog) parameters() [][2]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return [][2]string{{slowerThanParameter, strconv.FormatInt(l.slowerThan.Load(), 10)}, {maxLenParameter, strconv.Itoa(l.maxLen)}}
}

func slowlogGet(ctx context.Context, s *session, args [][]byte) {
	count, valid := int64(10), true
	if len(args) > 2 {
		count, valid = redis.ParseInt(args[2])
	}
	switch {
	case !s.visitor.Operates():
		s.Fail(errNotOperator)
		return
	case len(args) > 3:
		s.Fail(redis.Error("ERR unknown subcommand or wrong number of arguments for '" + string(args[1]) + "'. Try SLOWLOG HELP."))
		return
	case !valid || count < -1:
		s.Fail(redis.Error("ERR count should be greater than or equal to -1"))
		return
	case count == -1 || count > maxMaxLen:
		count = maxMaxLen
	}
	count = min(count, int64(s.door.slowlog.len()))
	if err := quota.Acquire(ctx, 2*entryBytes*int(count)); err != nil { // for the copy and the reply
		s.Fail(failureOf(err))
		return
	}
	entries, firstID := s.door.slowlog.latest(int(count))
	s.Array(len(entries))
	for i := len(entries) - 1; i >= 0; i-- {
		entry := &entries[i]
		s.Array(6)
		s.Integer(firstID + int64(i))
		s.Integer(entry.At.Unix())
		s.Integer(entry.Took.Microseconds())
		args := entry.Args()
		s.Array(len(args))
		for _, arg := range args {
			s.Text(string(arg))
		}
		s.Text(entry.ClientAddr())
		s.Text(entry.ClientName)
	}
}

func slowlogLen(_ context.Context, s *session, _ [][]byte) {
	if !s.visitor.Operates() {
		s.Fail(errNotOperator)
		return
	}
	s.Integer(int64(s.door.slowlog.len()))
}

func slowlogReset(_ context.Context, s *session, _ [][]byte) {
	if !s.visitor.Operates() {
		s.Fail(errNotOperator)
		return
	}
	log := &s.door.slowlog
	log.mu.Lock()
	defer log.mu.Unlock()
	log.entries, log.oldest = nil, 0
	s.OK()
}
