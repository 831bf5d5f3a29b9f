package memcache

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/item"
)

// version is that of the memcached whose commands these are.
const version = "1.6.45"

var serverCommands = []command{
	{name: "flush_all", max: 2, differs: "Requires `chordd --allow-flush`. Keys written during the flush may survive.", read: readFlush},
	{name: "stats", differs: "Supports the subcommands `settings`, `items`, `slabs`, `conns` and `reset`. The statistics cover only the server that you are connected to, and the item count is an estimate.", read: readStats},
	{name: "version", read: answer("VERSION " + version)},
	{name: "verbosity", min: 1, max: 2, differs: "Has no effect.", read: readVerbosity},
	{name: "mn", read: answer("MN")},
	{name: "quit", read: func(s *session, _ [][]byte, _ *request) string { s.leaving = true; return "" }},
}

func answer(text string) reader {
	return func(_ *session, _ [][]byte, q *request) string {
		q.text, q.reply = text, sayText
		return ""
	}
}

func readVerbosity(s *session, args [][]byte, q *request) string {
	if _, ok := item.Unsigned(args[0]); !ok {
		return badLine
	}
	return answer("OK")(s, args, q)
}

func readFlush(s *session, args [][]byte, q *request) string {
	delay := lifetime(0)
	if len(args) > 1 || len(args) == 1 && !q.quiet {
		var ok bool
		if delay, ok = readLifetime(args[0]); !ok {
			return badLifetime
		}
	}
	if !s.flush(delay) {
		return "CLIENT_ERROR flush_all not allowed"
	}
	q.words, q.reply = &words{done: "OK"}, sayOutcome
	return ""
}

// flush ends the run with the deletion of all keys. It reports false if that is not allowed.
func (s *session) flush(delay lifetime) bool {
	s.door.counts.flushes.Add(1)
	if s.door.cfg.AllowFlush {
		s.clearing = &delay
	}
	return s.door.cfg.AllowFlush
}

// clear deletes all keys, once all that came before is done.
func (s *session) clear(ctx context.Context) error {
	delay := *s.clearing
	s.clearing = nil
	s.unawaited.tasks.Wait()
	if delay > 0 && !delay.Over() {
		time.AfterFunc(delay.Left(), func() {
			_ = s.door.clear(context.Background()) // nobody waits for it
		})
		return nil
	}
	return s.door.clear(context.WithoutCancel(ctx))
}

func (d *Door) clear(ctx context.Context) error {
	var found atomic.Bool // a key to delete
	ctx = census.WithFilter(ctx, census.Filter{Databases: census.Database(d.cfg.Database)})
	err := d.keys.Clear(door.Listing(ctx, d.cfg.Database), func(key []byte) bool {
		if door.DatabaseOf(key) != d.cfg.Database {
			return false
		}
		found.Store(true)
		return true
	})
	if err != nil && found.Load() && door.FailureOf(err) != door.Denied { // other deletes may have succeeded
		return fmt.Errorf("%w: %w", node.ErrUnknown, err)
	}
	return err
}
