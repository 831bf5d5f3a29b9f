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

// Response extends the outline of one key range.
type Response struct {
	extended    bool
	explanation Explanation
}

func (r *Response) extension() *Response { return r }

type outline interface{ extension() *Response }

// SetExplanation adds an explanation to a *kv.Outline. A server that gets the caller's hashes calls it for each outline,
// even if it has found no explanation.
func SetExplanation(o outline, e Explanation) { *o.extension() = Response{true, e} }

// ExplanationOf returns the explanation in a *kv.Outline, and reports whether the peer knows the extension.
func ExplanationOf(o outline) (e Explanation, extended bool) {
	r := o.extension()
	return r.explanation, r.extended
}
