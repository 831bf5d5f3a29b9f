package dash

import (
	"context"
	"net/http"
	"sync"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/observe/dash/web"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Options are what a Dashboard needs of the process that it is in.
type Options struct {
	Log     zerolog.Logger
	Self    string // id of the process
	Cluster func() string
	Zone    string   // of the process
	Witness *Witness // of the process
	// Ask asks the process at an address how it is.
	Ask func(ctx context.Context, addr string, request *chordv1.ObserveRequest) (*chordv1.ObserveResponse, error)
	// Walk returns the addresses of all processes of the ring. nil: gossip says who is there.
	Walk func(ctx context.Context) ([]string, error)
	// Gossips reports whether gossip currently lists all servers, so that Walk is not needed. It may be nil.
	Gossips func() bool
	Client  func() (*rpc.Client, error) // of the ring; called once it is needed, and with the same answer each time
	// Lookup finds the owner of an id as the process does for itself.
	Lookup func(ctx context.Context, id ring.ID) (node.Lookup, error)
	// Fetch asks a replica what it has.
	Fetch         func(ctx context.Context, to ring.Ref, wants []node.Want) ([]node.Found, error)
	Replicas      int
	MaxValueBytes int
	// DownloadBytes limits the memory for the download of a large collection. 0 means 32 MiB.
	DownloadBytes int
	// Examine is doctor.Examine.
	Examine func(doctor.View) doctor.Report
	// Encrypted: the ring has secrets, so browsers need a link.
	Encrypted bool
	Lab       Lab // nil: processes cannot be killed and started here
}

// Dashboard serves the page and its API. Nothing happens as long as nobody looks.
type Dashboard struct {
	o    Options
	ring *collector
	mux  *http.ServeMux

	listing sync.Mutex // held while somebody lists keys, which takes many calls

	downloading chan struct{} // holds a token while a large collection is in memory

	logins logins
	top    sharedTop

	mu     sync.Mutex
	keys   *rpc.Client // nil until somebody asks for a key
	closed bool
}

// New returns a Dashboard for the process around it. Close it before its server is shut down, which would wait for
// those who look.
func New(o Options) *Dashboard {
	d := &Dashboard{o: o, ring: newCollector(o), mux: http.NewServeMux(), downloading: make(chan struct{}, 1)}
	files := http.FileServerFS(web.Files)
	d.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", web.Policy)
		w.Header().Set("Cache-Control", "no-cache") // another version of the program may have other files
		files.ServeHTTP(w, r)
	})
	for pattern, serve := range map[string]func(http.ResponseWriter, *http.Request) error{
		"GET /api/v1/ring":           d.serveRing,
		"GET /api/v1/events":         d.serveEvents,
		"GET /api/v1/history":        d.serveHistory,
		"GET /api/v1/repair":         d.serveRepair,
		"GET /api/v1/top":            d.serveTop,
		"GET /api/v1/processes/{id}": d.serveProcess,

		"GET /api/v1/keys":             d.serveKeys,
		"GET /api/v1/keys/{key}":       d.serveKey,
		"GET /api/v1/keys/{key}/value": d.serveValue,
		"PUT /api/v1/keys/{key}":       d.serveEdit,
		"DELETE /api/v1/keys/{key}":    d.serveEdit,

		"POST /api/v1/dev/processes":           d.startProcess,
		"POST /api/v1/dev/processes/{id}/kill": d.killProcess,

		"/api/v1/": func(http.ResponseWriter, *http.Request) error {
			return &Problem{http.StatusNotFound, "NOT_FOUND", "no such API endpoint", "See " + doctor.Docs + "dashboard.md#api", false}
		},
	} {
		d.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Cache-Control", "no-store")
			err := d.allow(r)
			if err == nil {
				err = serve(w, r)
			}
			if err != nil {
				writeProblem(w, err)
			}
		})
	}
	d.mux.HandleFunc("POST /api/v1/login", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		if err := d.login(w, r); err != nil {
			writeProblem(w, err)
		}
	})
	return d
}

// ServeHTTP implements http.Handler.
func (d *Dashboard) ServeHTTP(w http.ResponseWriter, r *http.Request) { d.mux.ServeHTTP(w, r) }

// Close ends all streams, and what is done for them.
func (d *Dashboard) Close() {
	d.ring.close()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	if d.keys != nil {
		_ = d.keys.Close() // its only error is that it is closed already
	}
}

// client returns what reads keys.
func (d *Dashboard) client() (c *rpc.Client, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, node.ErrNotReady
	}
	if d.keys == nil {
		d.keys, err = d.o.Client()
	}
	return d.keys, err
}
