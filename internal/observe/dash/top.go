package dash

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/internal/observe/doctor"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const (
	// MaxTopRows is the length of each list of keys, tags and commands in a Top.
	MaxTopRows = 50
	// topCalls limits the concurrent RPCs for one Top.
	topCalls = 64
	// The dashboard reuses a Top for topReuse, and in a large ring for topReusePerServer times the number of servers. All
	// viewers together therefore cause at most 100 RPCs per second.
	topReuse          = 900 * time.Millisecond
	topReusePerServer = 10 * time.Millisecond
)

// Top is what the clients of a ring have done in the last five seconds. Rates are per second.
type Top struct {
	At      int64         `json:"at"`
	Rate    float64       `json:"rate"`
	Servers []TopServer   `json:"servers"` // busiest first
	Missing []TopMissing  `json:"missing"` // the servers whose clients are not included
	Keys    []HotName     `json:"keys"`    // hottest first
	Tags    []HotName     `json:"tags"`
	Slowest []SlowCommand `json:"slowest"` // of the last minute, slowest first
}

// TopServer is the load that one server receives from clients.
type TopServer struct {
	Addr      string             `json:"addr"`
	Rate      float64            `json:"rate"`
	Protocols map[string]float64 `json:"protocols"` // Rate, divided by protocol
	P50       float64            `json:"p50_ms"`
	P99       float64            `json:"p99_ms"`
}

// TopMissing is a server that did not report its activity.
type TopMissing struct {
	Addr   string `json:"addr"`
	Reason string `json:"reason"` // TooOld or Unreachable
	Error  string `json:"error"`
}

// The values of TopMissing.Reason.
const (
	TooOld      = "old"
	Unreachable = "unreachable"
)

// HotName is a frequently used key or tag. The implicit tag of a single-shard database has an empty name.
type HotName struct {
	Database int     `json:"db"`
	Name     Bytes   `json:"name"`       // the first activity.MaxName bytes
	Size     int     `json:"name_bytes"` // of the whole name
	Rate     float64 `json:"rate"`
	Share    float64 `json:"share"` // of all operations, from 0 to 1

	id uint64
}

// SlowCommand is a command or operation that took long.
type SlowCommand struct {
	At       int64   `json:"at"`
	Took     float64 `json:"took_ms"`
	Server   string  `json:"server"`
	Protocol string  `json:"protocol"`
	Client   string  `json:"client"`
	Database int     `json:"db"`
	Args     []Bytes `json:"args"`
	Batch    int     `json:"batch"` // the number of pipelined commands that were timed together
}

// Bytes is a byte string that the API encodes as base64url.
type Bytes []byte

// MarshalText implements encoding.TextMarshaler.
func (b Bytes) MarshalText() ([]byte, error) { return []byte(base64Of(b)), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (b *Bytes) UnmarshalText(text []byte) (err error) {
	*b, err = unbase64("text", string(text))
	return err
}

func activityToProto(s activity.Snapshot) *chordv1.Activity {
	m := &chordv1.Activity{Rates: map[string]float64{}, P50Ns: int64(s.P50), P99Ns: int64(s.P99)}
	for protocol, rate := range s.Rates {
		m.Rates[activity.Protocol(protocol).String()] = rate
	}
	names := func(hot []activity.Hot) (list []*chordv1.HotName) {
		for _, h := range hot {
			list = append(list, &chordv1.HotName{Id: h.ID, Database: uint32(h.Database), Name: h.Name, NameBytes: uint32(h.Size), Rate: h.Rate})
		}
		return list
	}
	m.Keys, m.Tags = names(s.Keys), names(s.Tags)
	for _, c := range s.Slowest {
		m.Slowest = append(m.Slowest, &chordv1.SlowCommand{
			AtMs: c.At.UnixMilli(), TookNs: int64(c.Took), Protocol: c.Protocol.String(), Database: uint32(c.Database),
			Args: c.Args(), Client: c.ClientAddr(), Batch: uint32(c.Batch),
		})
	}
	return m
}

// TopAddrs returns the addresses to pass to CollectTop: those of all servers that have not left the ring.
func TopAddrs(v doctor.View) (addrs []string) {
	for _, p := range v.Processes {
		if p.State != doctor.Left && p.Addr != "" {
			addrs = append(addrs, p.Addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// Observer calls ObserveService on the server at an address.
type Observer func(ctx context.Context, addr string, request *chordv1.ObserveRequest) (*chordv1.ObserveResponse, error)

// CollectTop asks the servers for their activity, and adds it up.
func CollectTop(ctx context.Context, addrs []string, observe Observer) Top {
	answers, errs := make([]*chordv1.ObserveResponse, len(addrs)), make([]error, len(addrs))
	// The cursors keep the response of an old server short.
	request := &chordv1.ObserveRequest{Activity: true, After: math.MaxUint64, SamplesAfterMs: math.MaxInt64}
	var calls sync.WaitGroup
	running := make(chan struct{}, topCalls)
	for i, addr := range addrs {
		running <- struct{}{}
		calls.Go(func() {
			defer func() { <-running }()
			ctx, cancel := context.WithTimeout(ctx, askTimeout)
			defer cancel()
			answers[i], errs[i] = observe(ctx, addr, request)
		})
	}
	calls.Wait()

	top := Top{At: time.Now().UnixMilli(), Servers: []TopServer{}, Missing: []TopMissing{}, Slowest: []SlowCommand{}}
	var keys, tags []*chordv1.HotName
	for i, addr := range addrs {
		switch a := answers[i].GetActivity(); {
		case errs[i] != nil:
			why := strings.TrimPrefix(strings.TrimPrefix(errs[i].Error(), addr+": "), Unreachable+": ") // the other fields say that
			top.Missing = append(top.Missing, TopMissing{addr, Unreachable, why})
		case a == nil:
			top.Missing = append(top.Missing, TopMissing{addr, TooOld, "the server is too old to report its activity"})
		default:
			top.add(addr, a)
			keys, tags = append(keys, a.GetKeys()...), append(tags, a.GetTags()...)
		}
	}
	top.Keys, top.Tags = addUp(keys, top.Rate), addUp(tags, top.Rate)
	slices.SortStableFunc(top.Servers, func(a, b TopServer) int { return cmp.Compare(b.Rate, a.Rate) })
	slices.SortStableFunc(top.Slowest, func(a, b SlowCommand) int { return cmp.Compare(b.Took, a.Took) })
	top.Slowest = top.Slowest[:min(len(top.Slowest), MaxTopRows)]
	return top
}

func (t *Top) add(addr string, a *chordv1.Activity) {
	millis := func(nanos int64) float64 { return float64(nanos) / 1e6 }
	s := TopServer{Addr: addr, Protocols: a.GetRates(), P50: millis(a.GetP50Ns()), P99: millis(a.GetP99Ns())}
	for _, rate := range s.Protocols {
		s.Rate += rate
	}
	t.Servers, t.Rate = append(t.Servers, s), t.Rate+s.Rate
	for _, m := range a.GetSlowest() {
		c := SlowCommand{
			At: m.GetAtMs(), Took: millis(m.GetTookNs()), Server: addr, Protocol: m.GetProtocol(), Client: m.GetClient(),
			Database: int(m.GetDatabase()), Batch: int(m.GetBatch()),
		}
		for _, arg := range m.GetArgs() {
			c.Args = append(c.Args, arg)
		}
		t.Slowest = append(t.Slowest, c)
	}
}

// addUp adds the rates that several servers have reported for the same name, and returns the hottest names.
func addUp(reported []*chordv1.HotName, total float64) []HotName {
	all, index := []HotName{}, map[uint64]int{}
	for _, m := range reported {
		i, known := index[m.GetId()]
		if !known {
			i, index[m.GetId()] = len(all), len(all)
			all = append(all, HotName{Database: int(m.GetDatabase()), Name: m.GetName(), Size: int(m.GetNameBytes()), id: m.GetId()})
		}
		if all[i].Rate += m.GetRate(); total > 0 {
			all[i].Share = min(all[i].Rate/total, 1) // one command can use several keys of a tag
		}
	}
	slices.SortFunc(all, func(a, b HotName) int { return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.id, b.id)) })
	return all[:min(len(all), MaxTopRows)]
}

// sharedTop is the latest Top, which all viewers share.
type sharedTop struct {
	mu    sync.Mutex // held during a collection
	top   Top
	until time.Time
}

func (d *Dashboard) serveTop(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, d.currentTop())
}

func (d *Dashboard) currentTop() Top {
	c := d.ring
	c.look()
	d.top.mu.Lock()
	defer d.top.mu.Unlock()
	if time.Now().Before(d.top.until) {
		return d.top.top
	}
	c.mu.Lock()
	addrs := TopAddrs(c.view(time.Now()))
	c.mu.Unlock()
	d.top.top = CollectTop(c.ctx, addrs, d.o.Ask)
	d.top.until = time.Now().Add(max(topReuse, time.Duration(len(addrs))*topReusePerServer))
	return d.top.top
}
