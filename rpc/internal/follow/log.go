package follow

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

const (
	maxQueuedBytes   = 32 << 20 // of all readers of a Log
	maxResponseBytes = 512 << 10
	changeBytes      = 64 // the memory of a queued change besides its key
	maxReaders       = 4096

	// readerLifetime is how long a Log keeps a reader that does not call.
	readerLifetime = 10 * time.Second
	// warmUp delays the first response to a reader of events. The programs that are in flight have recorded no events, and
	// end with feed.Unknown. In the first response that is harmless, but later it would disconnect subscribers.
	warmUp = 50 * time.Millisecond
)

// Log queues the changes of one server for its readers. It never delays a write: if the queues grow too large, it
// drops the reader that is furthest behind.
type Log struct {
	chordv1.UnimplementedFeedServiceServer
	addr  string
	owner feed.Owner

	mu      sync.Mutex
	readers []*reader
	bytes   int
}

// reader is the queue of one Follower.
type reader struct {
	id       uint64
	subject  Subject
	wake     chan struct{}
	lifetime *time.Timer

	missesExpiry atomic.Bool // the latest call of ReportExpired has failed

	received uint64 // the number of changes before those in the queue
	queue    []feed.Change
	bytes    int
	dropped  bool
}

var (
	errSubject = status.Error(codes.InvalidArgument, "the subject is not a database")
	errReaders = status.Error(codes.ResourceExhausted, "the change feed has too many readers")
	errDropped = status.Error(codes.Aborted, "the reader has fallen too far behind")
	errLate    = status.Error(codes.Aborted, "the request does not match the position of its reader")
)

// NewLog returns the Log of the server that advertises addr.
func NewLog(addr string, owner feed.Owner) *Log { return &Log{addr: addr, owner: owner} }

// ReadFeed implements FeedService.
func (l *Log) ReadFeed(ctx context.Context, q *chordv1.ReadFeedRequest) (*chordv1.ReadFeedResponse, error) {
	r, wake, err := l.advance(q)
	if err != nil {
		return nil, err
	}
	if r.id != q.GetReader() && r.subject == AllEvents {
		pace.Pause(ctx, warmUp, nil)
	}
	response := &chordv1.ReadFeedResponse{Reader: r.id, Around: []string{l.addr}}
	if q.GetConfirm() {
		arc := r.subject.arc(l.owner.Placement())
		if !q.GetUrgent() {
			works := l.owner.ReportExpired(ctx, arc)
			r.missesExpiry.Store(!works)
		}
		for _, owned := range l.owner.ConfirmOwned(ctx, arc) {
			response.Ranges = append(response.Ranges, &chordv1.FeedRange{
				Arc: wire.ArcToProto(owned.Arc), Epoch: owned.Epoch, Since: owned.Since, Doubts: owned.Doubts,
				Doubted: owned.Doubted || r.missesExpiry.Load(),
			})
		}
		response.Around = append(response.Around, l.owner.Around()...)
	}
	pace.Pause(ctx, min(time.Duration(q.GetWaitMs())*time.Millisecond, heartbeat), wake)
	return response, l.fill(response, r)
}

// advance returns the reader of a request, without the changes that it has received. wake ends the request's wait.
func (l *Log) advance(q *chordv1.ReadFeedRequest) (r *reader, wake <-chan struct{}, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.readers, func(r *reader) bool { return r.id == q.GetReader() })
	if i < 0 {
		r, err = l.open(Subject(q.GetSubject()))
		if err != nil {
			return nil, nil, err
		}
		return r, r.wake, nil
	}
	r = l.readers[i]
	n := q.GetReceived() - r.received
	if n > uint64(len(r.queue)) {
		return nil, nil, errLate
	}
	for _, c := range r.queue[:n] {
		l.charge(r, -sizeOf(c))
	}
	clear(r.queue[:n])
	r.queue, r.received = r.queue[n:], q.GetReceived()
	r.lifetime.Reset(readerLifetime)
	// The Follower abandons a waiting call when it needs a confirmation. That call must end, and not take the next signal.
	close(r.wake)
	r.wake = make(chan struct{}, 1)
	if len(r.queue) > 0 {
		pace.Wake(r.wake)
	} else {
		r.queue = nil // frees the array after a burst
	}
	return r, r.wake, nil
}

// open adds a reader. The caller holds the lock.
func (l *Log) open(subject Subject) (*reader, error) {
	switch {
	case subject < AllEvents || subject >= keyspace.AllDatabases:
		return nil, errSubject
	case len(l.readers) == maxReaders:
		return nil, errReaders
	}
	r := &reader{id: rand.Uint64() | 1, subject: subject, wake: make(chan struct{}, 1)}
	r.lifetime = time.AfterFunc(readerLifetime, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.drop(r)
	})
	pace.Wake(r.wake) // the caller must learn at once that it has a new reader
	l.readers = append(l.readers, r)
	l.setSink()
	return r, nil
}

// drop removes a reader, unless that has been done. The caller holds the lock.
func (l *Log) drop(r *reader) {
	l.charge(r, -r.bytes)
	r.queue, r.dropped = nil, true
	r.lifetime.Stop()
	l.readers = slices.DeleteFunc(l.readers, func(other *reader) bool { return other == r })
	l.setSink()
}

// setSink tells the owner what the readers want. The caller holds the lock.
func (l *Log) setSink() {
	if len(l.readers) == 0 {
		l.owner.SetSink(nil)
		return
	}
	sink := &feed.Sink{Append: l.append}
	for _, r := range l.readers {
		if r.subject == AllEvents {
			sink.Events = true
		} else {
			sink.Databases |= census.Database(int(r.subject))
		}
	}
	l.owner.SetSink(sink)
}

func (l *Log) append(changes ...feed.Change) {
	if len(changes) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range changes {
		subject, ok := subjectOf(c)
		if !ok {
			continue
		}
		c.Key = bytes.Clone(c.Key)
		for _, r := range l.readers {
			if r.subject == subject {
				r.queue = append(r.queue, c)
				l.charge(r, sizeOf(c))
				pace.Wake(r.wake)
			}
		}
		for l.bytes > maxQueuedBytes {
			l.drop(slices.MaxFunc(l.readers, func(a, b *reader) int { return cmp.Compare(a.bytes, b.bytes) }))
		}
	}
}

// fill adds the oldest changes of a reader to a response. They stay in the queue, because the response may get lost.
func (l *Log) fill(response *chordv1.ReadFeedResponse, r *reader) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.dropped {
		return errDropped
	}
	for i, size := 0, 0; i < len(r.queue) && size < maxResponseBytes; i++ {
		c := r.queue[i]
		response.Keys, response.Events = append(response.Keys, c.Key), append(response.Events, byte(c.Event))
		size += sizeOf(c)
		if c.Writer != 0 {
			if response.Writers == nil {
				response.Writers = make(map[uint32]uint64)
			}
			response.Writers[uint32(i)] = c.Writer
		}
	}
	response.More = len(response.Keys) < len(r.queue)
	return nil
}

func (l *Log) charge(r *reader, size int) {
	l.bytes += size
	r.bytes += size
}

func sizeOf(c feed.Change) int { return changeBytes + len(c.Key) }
