package program

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Config configures a [Runner]. Only Sizes is required. The functions are called concurrently for different tags.
type Config struct {
	// Sizes holds the limits of collections. Sizes.Most is the size limit for any value. Each batch reads it anew.
	Sizes *collection.Sizes
	// MaxValue lowers Sizes.Most to what the ring's data format allows. It may be nil.
	MaxValue func() int
	// Scripts is the script cache. If it is nil, the runner has its own.
	Scripts *lua.Scripts
	// Memory is charged for what [Runner.Run] reads and replies. If it is nil, there is no limit.
	Memory *quota.Pool
	// Rights decodes [Program.Rights]. If it is nil, a program that carries rights is denied.
	Rights func(encoded []byte) (Rights, error)

	// Cleanup receives the work that frees the pages which a committed change has dropped from a collection. It must
	// run that work in the background. If it is nil, the pages stay until the next sweep.
	Cleanup func(*collection.Cleanup)
	// Free receives a value that a committed batch has overwritten or deleted, if that value refers to pages or blocks.
	// It must delete them in the background. If it is nil, whoever commits the batch must do so; see
	// [node.Result.Replaced]. RENAME then copies a large collection, because deleting the old key frees its pages.
	Free func(key, replaced []byte)

	// Logs reports whether a busy large collection may log its changes in its head, instead of writing pages. That
	// requires data format [redo.Format], and an owner that runs [redo.Checkpoint]. If it is nil or returns false, the
	// next write to a collection removes its log. [Runner.RunContext] never logs.
	Logs func() bool

	// Turn lets the frontend serve the blocked clients of all servers in order. It is called for each key that an
	// [Attempt] or a [Check] with a [Step.Ticket] tries, unless the key has the wrong type. The key includes its
	// prefix, and elements is its length, or 0 for a Check. If Turn returns false, the key is treated as empty. Turn
	// may be called again for the same step, and for steps that are never committed. It may be nil.
	Turn func(key, ticket []byte, elements int, now time.Time) bool
	// Reserved reports whether blocked clients must get the elements of a list or sorted set first; see
	// [Program.Yields]. The ticket is that of the step, and may be empty. Reserved may be nil.
	Reserved func(key, ticket []byte, now time.Time) bool
	// List passes the stored keys of a key range to visit, in ring order, until visit returns false. It must include
	// every key whose write was acknowledged, may include others, and must not wait for the current batch. If it is nil,
	// programs cannot list keys.
	List func(ctx context.Context, arc ring.Arc, visit func(key []byte) bool) error
	// AllowStreams is [redis.Backing.AllowStreams].
	AllowStreams func() error
	// Receivers returns the reply to a script's PUBLISH. If it is nil, the reply is 0.
	Receivers func(Message) int
	// Command handles a script's call of a command that this package does not know, which is any but those of package
	// redis, TIME, PING, ECHO, PUBLISH, SPUBLISH, KEYS, SCAN, DBSIZE and RANDOMKEY. It either writes a reply or returns
	// an error, such as [ErrNotAllowed]. It must not access keys. The rights are nil if everything is allowed, and
	// the prefix is that of the script's database. If Command is nil, the reply is [ErrUnknownCommand].
	Command func(w *redis.Reply, rights Rights, prefix string, args [][]byte) error
	// Panicked reports a panic that has made a program fail with [ErrPanic]. It is called by the deferred function that
	// has recovered, so the stack is still available. It may be nil.
	Panicked func(cause any)
}

// Rights is what a client may do. Keys include their database prefix.
type Rights interface {
	AllowRead(key []byte) error
	AllowWrite(key []byte) error
	AllowPublish(channel []byte) error
}

// The errors of a command that a script cannot call.
const (
	ErrUnknownCommand redis.Error = "ERR Unknown Redis command called from script"
	ErrNotAllowed     redis.Error = "ERR This Redis command is not allowed from script"
	ErrArity          redis.Error = "ERR Wrong number of args calling Redis command from script"
)

// Runner executes programs. It is safe for concurrent use.
type Runner struct {
	cfg   Config
	cache *collection.Cache
	idle  sync.Pool // of *batch
}

// maxCacheBytes limits the memory of the decoded collections that a runner keeps between batches.
const maxCacheBytes = 64 << 20

// NewRunner returns a runner. Its method Run is a [node.Runner].
func NewRunner(cfg Config) *Runner {
	if cfg.Scripts == nil {
		cfg.Scripts = lua.New()
	}
	cacheBytes := maxCacheBytes
	if cfg.Memory != nil {
		cacheBytes = min(cacheBytes, cfg.Memory.NewAccount().Attempt().PoolSize()/4)
	}
	r := &Runner{cfg: cfg, cache: collection.NewCache(cacheBytes)}
	r.idle.New = r.allocateBatch
	return r
}

// Run implements [node.Runner]. If a page of a collection is missing, the error matches both [node.ErrCondition] and
// [collection.ErrStale]. An error that does not come from [node.Tag.Get] concerns only the first program.
//
// If the first program is a [redo.Checkpoint], the batch ends with it, and any failure is returned as an error.
//
// [node.Batch.Done] is nil unless the outcome of the commit matters to the runner. If it is nil, t is not used again.
func (r *Runner) Run(t node.Tag, programs [][]byte) (node.Batch, error) {
	return r.run(t, contract.OwnerOf(t), programs)
}

// RunHeld is like Run, but keeps the tag while it waits for memory. It is for a caller that has had an effect already.
func (r *Runner) RunHeld(t node.Tag, programs [][]byte) (node.Batch, error) {
	return r.run(t, nil, programs)
}

func (r *Runner) run(t node.Tag, owner contract.OwnerTag, programs [][]byte) (node.Batch, error) {
	b := r.newOwnerBatch(t)
	if key, ok := redo.CheckpointKey(programs[0]); ok {
		// A checkpoint is not charged, because other operations wait for it. The limits of a log bound its memory.
		return b.checkpoint(key)
	}
	done, err := b.runCharged(owner, programs)
	if done.Done != nil && !b.awaitsOutcome() {
		b.settle()
		b.recycle()
		done.Done = nil
	}
	return done, err
}

// RunContext is like Run for a caller that commits the batch itself. It charges the [quota.Scope] of ctx for all that
// it reads through t, and never waits for memory: if the first program lacks memory, RunContext returns the error of
// package quota. A program fails with [ErrTooSlow] once ctx has ended.
func (r *Runner) RunContext(ctx context.Context, t node.Tag, programs [][]byte) (node.Batch, error) {
	return r.newBatch(ctx, t).run(programs)
}

// Probe runs a program whose keys are not known in advance, such as a script without declared keys, until it first
// uses a key. It returns that key, with its database prefix, and the caller must send the program to the key's owner.
// If the program uses no key, Probe returns its encoded result instead. Memory is charged as by [Runner.RunContext].
func (r *Runner) Probe(ctx context.Context, program []byte, now time.Time) (key, result []byte, err error) {
	t := probe{now: now}
	done, err := r.RunContext(ctx, &t, [][]byte{program})
	if t.key != nil {
		return t.key, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	return nil, done.Replies[0].Value, nil
}

// probe is a [node.Tag] that stops the runner at its first read. No collection is ever opened, so the runner needs
// neither pages nor random numbers.
type probe struct {
	now time.Time
	key []byte
}

var errProbed = errors.New("the program uses a key")

func (p *probe) Get(key []byte) (node.Result, error) {
	p.key = key
	return node.Result{}, errProbed
}

func (p *probe) Pages(ops []node.Op) []node.Answer {
	return slices.Repeat([]node.Answer{{Err: errProbed}}, len(ops))
}

func (p *probe) Now() time.Time { return p.now }
func (p *probe) Uint64() uint64 { return 0 }
