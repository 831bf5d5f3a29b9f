package memcache

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// Either of these ends a run, so that replies go out before more is read.
const (
	maxRequests = 1024
	maxArgument = 1 << 20 // bytes of keys and values
)

// session is one connection.
type session struct {
	door      *Door
	conn      net.Conn
	visitor   *door.Visitor
	number    int64
	latest    atomic.Int64                                 // when the client last sent something: nanoseconds since 1970
	read      func(s *session, in []byte, r *door.Run) int // takes a command: text or binary, as the first byte says
	unawaited unawaited
	*run          // nil between runs
	valueSize int // the expected size of a value; see readWide
	binary    bool
	leaving   bool      // the client has said so
	clearing  *lifetime // all keys are to be deleted then
}

// run is what a session has read and not answered.
type run struct {
	ctx       context.Context
	admission *load.Pipeline
	next      request // that is being read
	requests  []request
	batch     []*request // those of them that one call of the ring has
	argument  int        // bytes of keys and values in them
	reads     int        // values
	args      [][]byte   // of the line that is being read
	refused   bool       // the command that is being read has not been admitted
	trouble   error      // of a value among several, until their end is written
	wrote     bool       // one of them has been touched or deleted
}

// runs has those of connections that are idle, which need no memory for them.
var runs = sync.Pool{New: func() any { return new(run) }}

var _ door.Session = (*session)(nil)

// Serve implements door.Session.
func (s *session) Serve(ctx context.Context, in []byte, r *door.Run) (taken int) {
	s.unawaited.limit()
	s.run = runs.Get().(*run)
	s.ctx, s.admission = ctx, r.Internal(contract.InModule{})
	if s.admission != nil {
		s.admission.Drains = true // see execute
	}
	r.NeedsClient = true
	began := time.Now()
	s.latest.Store(began.UnixNano())
	if s.read == nil && len(in) > 0 {
		if s.read = readText; in[0] == requestMagic {
			s.read, s.binary = readBinary, true
		} else if !s.visitor.Known() {
			s.read = readLogin
		}
	}
	for taken < len(in) && !r.Close && r.Skip == 0 && s.clearing == nil && !s.full(r) {
		before, verdict := len(s.requests), s.admit(in[taken:])
		if verdict == load.Postpone {
			break
		}
		s.refused = verdict == load.Refuse
		n := s.read(s, in[taken:], r)
		s.refused = false
		if n == 0 {
			break
		}
		if verdict == load.Refuse {
			s.refuseAll(s.requests[before:], s.admission.Reason())
		}
		taken += n
	}
	ctx = s.visitor.Context(ctx)
	if more := s.readWide(ctx, in[taken:], r); more > 0 {
		taken += more
	} else {
		s.execute(ctx, s.requests)
	}
	s.admission.Settle()
	if s.clearing != nil {
		// A flush must not start after the client has given up, unless the client does not wait for it at all.
		flush, late := &s.requests[len(s.requests)-1], door.Expired(ctx)
		if late && !flush.quiet {
			flush.err, s.clearing = context.DeadlineExceeded, nil
		} else {
			flush.err = s.clear(ctx)
		}
		r.OwnTimeout = !late && door.Expired(ctx)
	}
	s.reserve(ctx, r)
	now := time.Now()
	s.track(now.Sub(began), now)
	if s.reply(r, now.Sub(began)); !s.inUse() {
		s.run.reset()
		runs.Put(s.run)
	}
	s.run = nil
	return taken
}

// full reports whether the replies to what the run has are to go out before more is read.
func (s *session) full(r *door.Run) bool {
	return len(s.requests) >= maxRequests || s.argument >= maxArgument || r.Enough(s.reads, 0)
}

const (
	// freeValues is the total size up to which the values of a run are not charged again for their reply.
	freeValues = 16 << 10
	// replyOverhead estimates the bytes of a reply other than its key and value.
	replyOverhead = 64
)

// reserve waits for the memory of the run's replies, and allocates it at once. If the memory is refused, the plain
// reads fail. The other requests have taken effect, and so keep their replies.
func (s *session) reserve(ctx context.Context, r *door.Run) {
	size := s.replyBytes()
	s.predict(size)
	if size <= freeValues {
		return
	}
	if err := quota.Acquire(ctx, size); err != nil {
		for i := range s.requests {
			if q := &s.requests[i]; !q.quiet && q.edit == nil && q.op.Kind == node.OpGet && len(q.result.Value) > 0 {
				q.result, q.err = node.Result{}, err
			}
		}
		size = s.replyBytes()
		quota.From(ctx).Force(size)
	}
	r.Out = slices.Grow(r.Out, size)
}

// replyBytes estimates the size of the replies that contain values.
func (s *session) replyBytes() (size int) {
	for i := range s.requests {
		if q := &s.requests[i]; !q.quiet && len(q.result.Value) > 0 {
			size += len(q.op.Key) + len(q.result.Value) + replyOverhead
		}
	}
	return size
}

// reply writes what the requests of a run have to say.
func (s *session) reply(r *door.Run, took time.Duration) {
	for i := range s.requests {
		q := &s.requests[i]
		var err error
		if !q.quiet && q.reply != nil { // of a quiet one the outcome is still open
			r.Out = q.reply(s, q, r.Out)
			err = q.err
		}
		if q.metric != nil {
			q.metric.Done(took, door.FailureOf(err))
		}
	}
}

// inUse reports whether requests are still under way.
func (r *run) inUse() bool {
	for i := range r.requests {
		if r.requests[i].quiet {
			return true
		}
	}
	return false
}

// reset lets go of what the run had, and keeps its room.
func (r *run) reset() {
	clear(r.requests)
	clear(r.batch)
	clear(r.args)
	*r = run{requests: r.requests[:0], batch: r.batch[:0], args: r.args[:0]}
}

// Close implements door.Session. It waits for the writes whose client does not.
func (s *session) Close() {
	defer s.door.forget(s)
	defer s.visitor.Leave()
	s.unawaited.tasks.Wait()
}

// add appends a copy of a request to the run, and adds the database's prefix to the copy's key. The key and the value
// are copied too, because the store retains them.
func (s *session) add(request *request, value []byte) {
	s.requests = append(s.requests, *request)
	q := &s.requests[len(s.requests)-1]
	end := len(s.door.prefix) + len(q.op.Key)
	both := append(append(append(make([]byte, 0, end+len(value)), s.door.prefix...), q.op.Key...), value...)
	q.op.Key = both[:end:end]
	if len(value) > 0 {
		q.op.Value = both[end:]
	}
	s.argument += len(both)
	if q.op.Kind == node.OpGet && !q.op.Bare || q.edit != nil {
		s.reads++
	}
}
