package load

// Cost estimates work before it starts. The estimate can be rough, because the limit adapts. It only keeps a limit that
// suited cheap work from admitting as much expensive work.
type Cost int

// The costs of one key's operation with a small value, and of a page of a listing.
const (
	Read    Cost = 1
	Write   Cost = 4
	Program Cost = 8
	Listing Cost = 256
)

// Bytes returns the additional cost of writing so many bytes.
func Bytes(n int) Cost { return Cost(n >> 9) }

// maxCost limits what one request counts. A larger one executes its keys in several batches.
const maxCost = 4096 * Write
