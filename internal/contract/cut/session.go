package cut

import (
	"context"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

const (
	// MaxPause is the time after which an owner resumes by itself. It must suffice for a commit and for a round trip to
	// the coordinator.
	MaxPause = 750 * time.Millisecond
	// RestFactor is how many times longer than a pause the time until the server's next pause is at least.
	RestFactor = 3
	// MaxIdle is how long a server keeps a session whose client neither sends nor reads.
	MaxIdle = 2 * time.Minute
)

// Report is a server's response to Survey or Resume.
type Report struct {
	Arcs []ring.Arc // the key ranges whose ownership a quorum has confirmed

	// Owners is set by Survey. It holds the addresses of the other owners that the server is a replica for. A server
	// that is leaving still owns key ranges, but a walk of the ring does not find it.
	Owners []string

	// These fields are set by Resume.
	Time       time.Time // of the pause
	Clock      uint64    // the newest Version.Time that the server had seen
	Records    uint64    // an estimate
	DataFormat int       // the highest format that the records may have; only a Remote sets it
}

// Participant is one server's part in one attempt. The package comment describes the methods, which must be called
// one after the other.
type Participant interface {
	Survey(ctx context.Context) (Report, error)
	Pause(ctx context.Context) error
	Resume(ctx context.Context) (Report, error)
}

// Session is a Participant inside a server. It is not safe for concurrent use.
type Session interface {
	Participant
	// Read is like bulk.Reader.ReadBatch, for a part of a key range that Resume has reported.
	Read(ctx context.Context, arc ring.Arc, from kv.Cursor) ([]kv.Record, error)
	// Check is bulk.View.Check. It must be called regularly.
	Check() error
	// Close ends the pause and releases the view.
	Close()
}

// Remote is a Participant at the other end of a connection.
type Remote interface {
	Participant
	// Read passes all results of Session.Read for a key range to batch. It does not set Record.Place.
	Read(ctx context.Context, arc ring.Arc, batch func([]kv.Record) error) error
	// KeepAlive restarts the wait for MaxIdle.
	KeepAlive()
	// Close closes the server's Session. It may be called at any time, and repeatedly.
	Close()
}
