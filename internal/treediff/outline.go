package treediff

// kv.Detail embeds a Request, and kv.Outline embeds a Response. Neither has an exported field or method, so both travel
// through every implementation of kv.Peers without becoming public. A server or transport that does not know them
// leaves them zero, which selects the original behavior of the RPC.

// Request extends an Outline request.
type Request struct {
	hashes *[]uint64 // a pointer keeps kv.Detail comparable
}

func (r *Request) extension() *Request { return r }

type detail interface{ extension() *Request }

// SetHashes adds the caller's hash of each key range to a *kv.Detail. The peer may then answer only a prefix of the
// ranges, and may answer a range with an Explanation.
func SetHashes(d detail, hashes []uint64) { d.extension().hashes = &hashes }

// Hashes returns the hashes that SetHashes has added to a *kv.Detail, or nil.
func Hashes(d detail) []uint64 {
	if hashes := d.extension().hashes; hashes != nil {
		return *hashes
	}
	return nil
}

// Effort says how much an Outline RPC costs the server that answers it.
type Effort uint8

const (
	Unbounded Effort = iota // the server reads whatever the request needs, as older builds do
	Bounded                 // the server limits its reads, provided that the request has hashes
	Cheap                   // the server's records are in memory, and it has no use for the caller's hashes
)

// Answer is what the extension adds to the outline of one key range. All outlines of a response have the same Effort.
type Answer struct {
	Effort      Effort
	Explanation // set only if the effort is Bounded
}

// Response extends the outline of one key range.
type Response struct{ answer Answer }

func (r *Response) extension() *Response { return r }

// AnswerOf returns the extension of a *kv.Outline.
func AnswerOf(o interface{ extension() *Response }) *Answer { return &o.extension().answer }
