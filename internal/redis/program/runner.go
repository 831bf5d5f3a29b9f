package program

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
)

// Config configures a [Runner]. Only Sizes is required. The functions are called concurrently for different tags.
type Config struct {
	// Sizes holds the limits of collections. Sizes.Most is the size limit for any value. Each batch reads it anew.
	Sizes *collection.Sizes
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
	// [node.Result.Replaced].
	Free func(key, replaced []byte)

	// Receivers returns the reply to a script's PUBLISH. If it is nil, the reply is 0.
	Receivers func(Message) int
	// Command handles a script's call of a command that this package does not know, which is any but those of package
	// redis, TIME, PING, ECHO, PUBLISH and SPUBLISH. It either writes a reply or returns an error, such as
	// [ErrNotAllowed]. It must not access keys. The rights are nil if everything is allowed. If Command is nil, the
	// reply is [ErrUnknownCommand].
	Command func(w *redis.Reply, rights Rights, args [][]byte) error
	// Panicked reports a panic that has made a program fail with [ErrPanic]. It is called by the deferred function that
	// has recovered, so the stack is still available. It may be nil.
	Panicked func(cause any)
}

// Rights is what a client may do. Keys include their database prefix, and channels count as keys.
type Rights interface {
	AllowRead(key []byte) error
	AllowWrite(key []byte) error
}

// The errors of a command that a script cannot call.
const (
	ErrUnknownCommand redis.Error = "ERR Unknown Redis command called from script"
	ErrNotAllowed     redis.Error = "ERR This Redis command is not allowed from script"
	ErrArity          redis.Error = "ERR Wrong number of args calling Redis command from script"
)

// Runner executes programs. It is safe for concurrent use.
type Runner struct{ cfg Config }

// NewRunner returns a runner. Its method Run is a [node.Runner].
func NewRunner(cfg Config) *Runner {
	if cfg.Scripts == nil {
		cfg.Scripts = lua.New()
	}
	return &Runner{cfg: cfg}
}

// Run implements [node.Runner].
func (r *Runner) Run(t node.Tag, programs [][]byte) (node.Batch, error) {
	return r.RunContext(context.Background(), t, programs)
}

// RunContext is like Run for a caller that commits the batch itself. It charges the [quota.Scope] of ctx, and never
// waits for memory: if the first program lacks memory, RunContext returns the error of package quota. A program fails
// with [ErrTooSlow] once ctx has ended.
func (r *Runner) RunContext(ctx context.Context, t node.Tag, programs [][]byte) (node.Batch, error) {
	return node.Batch{}, node.ErrInvalid
}

// Probe runs a program whose keys are not known in advance, such as a script without declared keys, until it first
// uses a key. It returns that key, with its database prefix, and the caller must send the program to the key's owner.
// If the program uses no key, Probe returns its encoded result instead. Memory is charged as by [Runner.RunContext].
func (r *Runner) Probe(ctx context.Context, program []byte, now time.Time) (key, result []byte, err error) {
	return nil, nil, node.ErrInvalid
}
