package frontend

import (
	"bytes"
	"context"
	"net"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/rpc/door"
)

// gatedSession is a session that runs no commands once its Gate has closed, even if the Gate has opened again.
type gatedSession struct {
	door.Session
	async asyncSession // the same session; nil if it has only Serve
	gate  *Gate
	conn  net.Conn
	epoch uint64

	// standalone selects the behavior of a failed Redis, which disconnects instead of replying with an error. Some
	// applications, such as Celery's worker, exit after an error reply.
	standalone bool
	withheld   bool // a reply was not sent, so no later one may be
	begun      bool // Start has admitted the current run

	wait        func(context.Context) []byte // of the blocking command in progress
	boundFinish func(context.Context) []byte // finishWait, bound once to save an allocation per command
}

// asyncSession has the methods with which the event loops of a door.Server begin and end a run without blocking.
type asyncSession interface {
	Start(ctx context.Context, in []byte, r *door.Run) bool
	Finish(r *door.Run) (taken int, ok bool)
}

// gatedAsyncSession is a gatedSession that offers those methods too.
type gatedAsyncSession struct{ *gatedSession }

// Guard returns the door.Config.Open for the listener of a setting.
func (g *Gate) Guard(setting string, open func(net.Conn) door.Session) func(net.Conn) door.Session {
	return func(c net.Conn) door.Session {
		s := &gatedSession{Session: open(c), gate: g, conn: c, epoch: g.epoch.Load(), standalone: setting == RespSingle || setting == RespReplica}
		s.boundFinish = s.finishWait
		g.clients.Add(1)
		if s.epoch%2 == 1 { // accepted just before the Gate closed
			_ = c.Close() // nothing was read
		}
		if s.async, _ = s.Session.(asyncSession); s.async != nil {
			return gatedAsyncSession{s}
		}
		return s
	}
}

// Close implements door.Session.
func (s *gatedSession) Close() {
	s.gate.clients.Add(-1)
	s.Session.Close()
}

// shut reports whether the session must run no more commands.
func (s *gatedSession) shut() bool {
	// The order matters: after a long pause, the heartbeat changes the epoch before it ends the pause.
	return s.withheld || s.gate.pause() >= s.gate.longPause || s.gate.epoch.Load() != s.epoch
}

// Start implements asyncSession.
func (s gatedAsyncSession) Start(ctx context.Context, in []byte, r *door.Run) bool {
	s.begun = !s.shut()
	return s.begun && s.async.Start(ctx, in, r)
}

// Finish implements asyncSession. Such a run has had no failure, so there is no reply to withhold.
func (s gatedAsyncSession) Finish(r *door.Run) (taken int, ok bool) {
	taken, ok = s.async.Finish(r)
	s.begun = !ok
	return taken, ok
}

// Serve implements door.Session.
func (s *gatedSession) Serve(ctx context.Context, in []byte, r *door.Run) (taken int) {
	admitted := s.begun || !s.shut()
	s.begun = false
	if !admitted {
		r.Close = true
		return 0
	}
	taken = s.Session.Serve(ctx, in, r)
	if !s.standalone {
		return taken
	}
	if at := firstUnavailable(r.Out); at >= 0 && s.gate.atFault() {
		parts := !r.Close && r.Wait == nil && r.Internal(contract.InModule{}).Part()
		r.Out, r.Close, r.Wait = r.Out[:at], !parts, nil
		s.gate.noteDropped()
	}
	if r.Wait != nil {
		s.wait, r.Wait = r.Wait, s.boundFinish
	}
	return taken
}

// finishWait runs a blocking command of the stand-alone port.
func (s *gatedSession) finishWait(ctx context.Context) []byte {
	reply := s.wait(ctx)
	s.wait = nil
	if firstUnavailable(reply) < 0 || !s.gate.atFault() {
		return reply
	}
	s.withheld = true
	s.gate.noteDropped()
	_ = s.conn.Close() // on purpose
	return nil
}

// firstUnavailable returns the offset of the first reply that is or contains an UNAVAILABLE or UNKNOWN error, or -1.
func firstUnavailable(replies []byte) int {
	if !bytes.Contains(replies, []byte("UNAVAILABLE ")) && !bytes.Contains(replies, []byte("-UNKNOWN ")) { // much faster than parsing
		return -1
	}
	start, missing := 0, int64(0) // the current reply, and how many of its elements are still to come
	for at := 0; at < len(replies); missing-- {
		if missing == 0 {
			start, missing = at, 1
		}
		line, _, _ := bytes.Cut(replies[at:], []byte("\r\n"))
		if len(line) == 0 {
			break
		}
		// An EXECABORT error contains its cause.
		if line[0] == '-' && bytes.Contains(line, []byte("UNAVAILABLE ")) || bytes.HasPrefix(line, []byte("-UNKNOWN ")) {
			return start
		}
		at += len(line) + 2
		n, ok := redis.ParseInt(line[1:])
		if !ok || n < 0 {
			continue
		}
		switch line[0] {
		case '$', '=':
			at += int(n) + 2
		case '*', '~', '>':
			missing += n
		case '%':
			missing += 2 * n
		}
	}
	return -1
}
