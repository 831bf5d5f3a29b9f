package address

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/reach"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// Behind NAT or a firewall, a server's own calls arrive, so it sees only that its neighbors do not accept it. It finds
// the cause by asking other servers to connect to it.

const (
	// minDialCheck is the pause before the first check. Most joins have ended by then, and so need none.
	minDialCheck = 2 * time.Second
	maxDialCheck = 16 * time.Second
	// maxCallBacks is the number of servers that one check asks.
	maxCallBacks = 8
)

// callBack is the attempt of the server at the address peer to connect to this one.
type callBack struct {
	contract.CallBack
	peer string
}

// undialableError reports that another server could not connect to this one.
type undialableError struct {
	callBack
	own     string // address
	at      time.Time
	noRelay error // why the server has not become a guest, if it could have
}

func (e *undialableError) evidence() string {
	text := fmt.Sprintf("%s cannot connect back to %s (%s)", e.peer, e.own, e.Failure)
	own, _, _ := net.SplitHostPort(e.own)
	if net.ParseIP(own) != nil && e.Source != "" && e.Source != own {
		text += ", and sees this server's connections come from " + e.Source
	}
	if e.noRelay != nil {
		text += "; no peer can relay for it: " + e.noRelay.Error()
	}
	return text
}

func (e *undialableError) Error() string {
	return e.evidence() + "; " + strings.Join(doctor.UndialableRemedies(e.own, e.peer), "; ")
}

// troubles returns the error as chord doctor reads it. The receiver may be nil.
func (e *undialableError) troubles() []*chordv1.Trouble {
	if e == nil {
		return nil
	}
	at := e.at.UnixMilli()
	return []*chordv1.Trouble{{Kind: doctor.Undialable, Addr: e.peer, Text: e.evidence(), Count: 1, FirstMs: at, LastMs: at}}
}

// watchDialable reports when no other server can connect to this one, until ctx ends. If the server can become a guest
// instead, watchDialable returns a *Change.
func (w *Watcher) watchDialable(ctx context.Context) error {
	if w.Place.Role.IsGuest() {
		return nil
	}
	// A late server waits longer, because each check costs the others two handshakes.
	// Bound: the loop ends with ctx.
	for pause := minDialCheck; ; {
		if err := w.Live.Sleep(ctx, pause+4*w.Local.Internal(contract.InModule{}).Lateness().Grace("")); err != nil {
			return nil
		}
		if !w.shutOut() {
			w.undialable.Store(nil)
			pause = minDialCheck
			continue
		}
		pause = min(2*pause, maxDialCheck)
		attempts := w.testAddress(ctx, w.Seeds.Candidates(ctx))
		change, refusal := w.seekRelay(ctx, attempts)
		if change != nil && ctx.Err() == nil {
			return change
		}
		w.checkAdvertised(ctx, attempts)
		failure := w.firstFailure(attempts)
		if slices.ContainsFunc(attempts, func(c callBack) bool { return c.Failure == "" }) {
			failure = nil // a single broken link is bridged
		} else if failure != nil {
			failure.noRelay = refusal
		}
		w.undialable.Store(failure)
		if w.whyUndialable() != nil && ctx.Err() == nil {
			w.throttle.Do("undialable", func() { w.Log.Error().Msg(failure.Error()) })
			if !w.Core.Ready() {
				w.Standing.Outside(failure)
			}
		}
	}
}

// shutOut reports whether the server is still trying to join, or a peer refuses its calls.
func (w *Watcher) shutOut() bool {
	if !w.Core.Ready() {
		return !w.Standing.StayingOut()
	}
	return slices.ContainsFunc(w.Reach.Links(), func(l reach.Link) bool { return l.State == reach.Refused })
}

// whyUndialable returns the failure that the last check has found, or nil if the server has been accepted since.
func (w *Watcher) whyUndialable() *undialableError {
	if failure := w.undialable.Load(); failure != nil && w.shutOut() {
		return failure
	}
	return nil
}

// checkAdvertised reports a seed that responds, but not at the address that the ring knows it by. The join would only fail
// with errors about lookups.
func (w *Watcher) checkAdvertised(ctx context.Context, attempts []callBack) {
	var found *error
	i := slices.IndexFunc(attempts, func(c callBack) bool { return c.Addr != c.peer && !network.IsGuest(c.Addr) })
	if i >= 0 && !w.Core.Ready() {
		seed := attempts[i]
		if h := w.Ring.Greet(ctx, []string{seed.Addr})[0]; (h.Err != nil || h.Addr != seed.Addr) && ctx.Err() == nil {
			err := fmt.Errorf("%s responds, but advertises %s, which this server cannot reach; restart that server with --advertise %[1]s, "+
				"or with another address at which all servers reach it", seed.peer, seed.Addr)
			w.throttle.Do("advertised", func() { w.Log.Error().Msg(err.Error()) })
			w.Standing.Outside(err)
			found = &err
		}
	}
	w.misadvertised.Store(found)
}

// firstFailure returns nil if no attempt has failed.
func (w *Watcher) firstFailure(attempts []callBack) *undialableError {
	i := slices.IndexFunc(attempts, func(c callBack) bool { return c.Failure != "" })
	if i < 0 {
		return nil
	}
	return &undialableError{callBack: attempts[i], own: w.Local.Addr, at: time.Now()}
}

// callBacks asks the given servers to connect to this one, and returns the attempts of those that have responded.
func (w *Watcher) callBacks(ctx context.Context, addrs []string) (attempts []callBack) {
	outcomes, errs := make([]contract.CallBack, len(addrs)), make([]error, len(addrs))
	var calls sync.WaitGroup
	for i, addr := range addrs {
		calls.Go(func() { outcomes[i], errs[i] = w.Peers.Internal(contract.InModule{}).AskCallBack(ctx, addr) })
	}
	calls.Wait()
	for i, addr := range addrs {
		if errs[i] == nil {
			attempts = append(attempts, callBack{outcomes[i], addr})
		}
	}
	return attempts
}
