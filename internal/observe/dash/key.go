package dash

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

const (
	// maxPreview is how many bytes of a value are in the answer about its key. Nobody looks at a megabyte.
	maxPreview = 4096
	// keyTimeout is how long it may take to find out all about a key.
	keyTimeout = 5 * time.Second
)

// keyAnswer is GET keys/{key}.
type keyAnswer struct {
	namedKey
	ID       string    `json:"id"`
	Owner    ref       `json:"owner"`
	Arc      *arc      `json:"arc"`
	Found    bool      `json:"found"`
	Version  string    `json:"version"`
	Bytes    int64     `json:"bytes,string"`
	Preview  string    `json:"preview"`
	Form     string    `json:"form"`
	Elements *elements `json:"elements"` // of a collection: then there is no preview
	Flags    uint64    `json:"flags,string"`
	Chunked  bool      `json:"chunked"`
	Expires  int64     `json:"expires"`
	Error    string    `json:"error"` // why the value could not be read
	Replicas []replica `json:"replicas"`
	Trace    *trace    `json:"trace"`
}

type arc struct {
	After   string `json:"after"`
	Through string `json:"through"`
}

func arcOf(a ring.Arc) *arc {
	if a == (ring.Arc{}) {
		return nil
	}
	return &arc{a.After.String(), a.Through.String()}
}

// replica is what one process has of a key.
type replica struct {
	ref
	Owner   bool   `json:"owner"`
	Found   bool   `json:"found"`
	Version string `json:"version"`
	Deleted bool   `json:"deleted"`
	RTT     int64  `json:"rtt_ns"`
	Error   string `json:"error"`
}

func unbase64(what, text string) ([]byte, error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil, invalid("%s %q must be encoded as base64url without padding: %v", what, text, err)
	}
	return b, nil
}

func base64Of(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

func invalid(format string, args ...any) error {
	return &Problem{Status: http.StatusBadRequest, Code: "INVALID", Message: fmt.Sprintf(format, args...)}
}

func (d *Dashboard) serveKey(w http.ResponseWriter, r *http.Request) error {
	named, key, err := keyOf(r)
	if err != nil {
		return err
	}
	client, err := d.client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), keyTimeout)
	defer cancel()
	answer := keyAnswer{namedKey: named, Replicas: []replica{}}
	owner, err := d.find(ctx, client, key, r.URL.Query().Get("trace"), &answer)
	if err != nil {
		return err
	}
	value, err := client.Do(ctx, node.Op{Kind: node.OpGet, Key: key, Level: node.LevelQuorum, Peek: true})
	if errors.Is(err, node.ErrInvalid) {
		return err
	}
	if err != nil {
		answer.Error = err.Error()
	} else if err := answer.describe(ctx, client, key, value); err != nil {
		answer.Error = err.Error()
	}
	answer.Replicas = d.replicas(ctx, key, value, owner.Group(d.o.Replicas))
	return writeJSON(w, answer)
}

// describe sets what is known of a value.
func (a *keyAnswer) describe(ctx context.Context, client *rpc.Client, key []byte, r node.Result) error {
	a.Found, a.Expires, a.Flags, a.Form, a.Chunked = r.Found, r.Expires, r.Flags, r.Form.String(), r.Manifest
	if !r.Version.IsZero() {
		a.Version = r.Version.String()
	}
	preview := r.Value
	a.Bytes = int64(len(r.Value))
	if a.Elements = elementsOf(r.Form, r.Value); a.Elements != nil {
		a.Bytes = (&measurer{Ring: client}).size(ctx, key, r)
		return nil
	}
	if r.Manifest {
		v, err := chunk.Open(client, key, r, chunk.Options{Parallel: 1, Patience: keyTimeout})
		if err != nil {
			return err
		}
		begin := beginning{}
		a.Bytes = v.Size
		if err := v.Download(ctx, &begin, 0); err != nil && !errors.Is(err, errEnough) {
			return err
		}
		preview = begin.bytes
	}
	a.Preview = base64Of(preview[:min(len(preview), maxPreview)])
	return nil
}

// beginning takes the first bytes of a large value, and no more.
type beginning struct{ bytes []byte }

var errEnough = errors.New("enough")

// Write implements io.Writer.
func (b *beginning) Write(p []byte) (int, error) {
	b.bytes = append(b.bytes, p[:min(len(p), maxPreview-len(b.bytes))]...)
	if len(b.bytes) == maxPreview {
		return 0, errEnough
	}
	return len(p), nil
}

// replicas asks each process that is to have a key what it has.
func (d *Dashboard) replicas(ctx context.Context, key []byte, newest node.Result, group []ring.Ref) []replica {
	all := make([]replica, len(group))
	var calls sync.WaitGroup
	for i, n := range group {
		calls.Go(func() {
			asked := time.Now()
			found, err := d.o.Fetch(ctx, n, []node.Want{{Key: key, Have: newest.Version}}) // of what is the newest, the version is enough
			p := replica{ref: ref{n.ID.String(), n.Addr}, Owner: i == 0, RTT: time.Since(asked).Nanoseconds()}
			switch {
			case err != nil:
				p.Error = err.Error()
			case len(found) == 1 && !found[0].Version.IsZero():
				p.Version = found[0].Version.String()
				p.Deleted = found[0].Record.Tombstone
				if found[0].Version == newest.Version {
					p.Deleted = !newest.Found
				}
				p.Found = !p.Deleted
			}
			all[i] = p
		})
	}
	calls.Wait()
	return all
}

// serveValue is the whole value, as bytes that a browser saves and does not look at.
func (d *Dashboard) serveValue(w http.ResponseWriter, r *http.Request) error {
	_, key, err := keyOf(r)
	if err != nil {
		return err
	}
	client, err := d.client()
	if err != nil {
		return err
	}
	value, err := client.Get(r.Context(), key, node.LevelQuorum)
	if err == nil && value.Form != node.Plain && collection.Large(value.Value) {
		select {
		case d.downloading <- struct{}{}:
			defer func() { <-d.downloading }()
		case <-r.Context().Done():
			return r.Context().Err()
		}
		value, err = loadCollection(r.Context(), client, key, value, cmp.Or(d.o.DownloadBytes, defaultDownloadBytes))
		// A browser that stops reading must not block other downloads. Not every ResponseWriter supports deadlines.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(downloadTimeout))
	}
	switch {
	case err != nil:
		return err
	case !value.Found:
		return &Problem{Status: http.StatusNotFound, Code: "NOT_FOUND", Message: "key not found"}
	}
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", `attachment; filename="value"`)
	h.Set("ETag", strconv.Quote(value.Version.String()))
	if !value.Manifest {
		h.Set("Content-Length", strconv.Itoa(len(value.Value)))
		_, _ = w.Write(value.Value) // the client is gone; nobody to tell
		return nil
	}
	v, err := chunk.Open(client, key, value, chunk.Options{Parallel: 4})
	if err != nil {
		return err
	}
	h.Set("Content-Length", strconv.FormatInt(v.Size, 10))
	if err := v.Download(r.Context(), io.Writer(w), 0); err != nil {
		panic(http.ErrAbortHandler) // so that the browser does not take it for the whole
	}
	return nil
}
