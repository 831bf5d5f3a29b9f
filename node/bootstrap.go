package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/chordkv/chord/ring"
)

const (
	// assembleInterval is the time between two rounds of handshakes during a bootstrap. Each handshake lists all known
	// servers, so the time grows with their number, up to maxAssembleInterval.
	assembleInterval, maxAssembleInterval = 200 * time.Millisecond, 2 * time.Second
	// assemblePatience is the number of round timeouts for which a waiting server may fail to respond before the others
	// bootstrap without it, provided that enough servers remain. The server joins the ring when it returns. The value is
	// generous, so that the unresponsive servers have little chance to bootstrap a second ring in the meantime.
	assemblePatience = 10
	// assembleSample is the number of known servers that a server contacts per round, in addition to the seeds. News
	// reaches all N servers in about log N rounds.
	assembleSample = 8
	// A bootstrap of more than manyFounders servers would connect every pair of them with such samples. Each server
	// therefore keeps contacting the same assemblePartners servers instead; see partners.
	manyFounders, assemblePartners = 16, 4
	// maxCandidates is the maximum number of servers that can bootstrap a ring together.
	maxCandidates = 1024
)

// RingExistsError is the detailed form of ErrRingExists. It reports that a ring already exists, and carries that ring's
// cluster ID and the address of one of its servers.
type RingExistsError struct {
	Addr    string
	Cluster ClusterID
}

func (e *RingExistsError) Error() string {
	return fmt.Sprintf("%v: %s belongs to cluster %v", ErrRingExists, e.Addr, e.Cluster)
}

// Is reports whether target is ErrRingExists.
func (e *RingExistsError) Is(target error) bool { return target == ErrRingExists }

// Gather waits until enough servers have discovered each other to bootstrap a ring. The required number of servers is
// set by NewAssembly.
//
// Every server that takes part must call Gather, and all of them get the same results. The first result lists the
// virtual nodes of all servers, sorted by identifier. Pass that list to Process.Bootstrap. The second result is the
// cluster ID, which is derived from the server IDs.
//
// Gather works in rounds, and the timeout argument limits the duration of each round. In each round, Gather calls the
// seeds function to get the addresses of peers. It then exchanges a Hello message with each peer, in which each side
// lists the servers that it knows (see the methods Tell and Hear). Servers therefore also discover each other
// indirectly, but the seed addresses must connect all of them. Gather returns once it knows that all servers have the
// same list.
//
// If the progress callback is not nil, Gather calls it whenever the number of known servers changes.
//
// If a peer already belongs to a ring, Gather returns a RingExistsError, and the caller should join that ring. Gather
// also fails if two servers disagree on the expected number of servers, or on how keys are mapped to ring positions.
// Otherwise Gather keeps trying until ctx ends.
func (a *Assembly) Gather(
	ctx context.Context, rt Runtime, timeout time.Duration, hello func(ctx context.Context, addr string) (Hello, error),
	seeds func(context.Context) []string, progress func(known, expect int),
) (members []ring.Ref, cluster ClusterID, err error) {
	if a.expect < 1 || a.expect > maxCandidates {
		return nil, ClusterID{}, fmt.Errorf("bootstrap-expect must be between 1 and %d, but is %d", maxCandidates, a.expect)
	}
	reported := 0
	base, err := a.gather(ctx, rt, timeout, hello, seeds, func([]Greeting) error {
		if known := len(a.list()); known != reported && progress != nil {
			reported = known
			progress(known, a.expect)
		}
		return nil
	})
	if ctx.Err() != nil {
		err = fmt.Errorf("bootstrap-expect: found only %d of the %d servers needed to create the ring: %w", len(a.list()), a.expect, err)
	}
	return membersOf(base), clusterOf(a.old, base), err
}

// gather runs rounds of handshakes until all servers agree on the founders of a new or re-created ring, and returns
// those founders. It passes the responses of every round to the given callback.
func (a *Assembly) gather(
	ctx context.Context, rt Runtime, timeout time.Duration, hello func(ctx context.Context, addr string) (Hello, error),
	seeds func(context.Context) []string, each func(answers []Greeting) error,
) ([]Candidate, error) {
	// Bound: the loop ends when ctx does.
	for {
		timeout := timeout + a.lateness.Grace("")
		answers, failed := a.ask(ctx, rt, timeout, hello, a.addrs(rt, seeds(ctx)))
		a.dropSilent(answers, rt.Now(), assemblePatience*timeout)
		base, err := a.round(answers)
		if err := cmp.Or(each(answers), err); err != nil {
			return nil, err
		}
		base = a.started(base)
		if base != nil {
			return base, nil
		}
		if a.provisional && a.complete() {
			return nil, errGathered
		}
		pause := min(assembleInterval*time.Duration(1+len(a.list())/(manyFounders+1)), maxAssembleInterval)
		if err := rt.Sleep(ctx, pause+a.lateness.Grace("")); err != nil {
			return nil, errors.Join(err, failed)
		}
	}
}

// ask performs a handshake with each address. It returns the outcomes, and the joined errors of the handshakes that
// failed.
func (a *Assembly) ask(
	ctx context.Context, rt Runtime, timeout time.Duration, hello func(ctx context.Context, addr string) (Hello, error), addrs []string,
) (answers []Greeting, failed error) {
	ctx, cancel := rt.WithTimeout(ctx, timeout)
	defer cancel()
	answers = make([]Greeting, len(addrs))
	errs := make([]error, len(addrs))
	rt.Gather(len(addrs), func(i int) error {
		answers[i].Asked = addrs[i]
		answers[i].Hello, answers[i].Err = hello(ctx, addrs[i])
		return answers[i].Err
	}, nil, func(i int, err error) (enough bool) {
		errs[i] = err
		return false
	})
	return answers, errors.Join(errs...)
}

// round evaluates the responses of one round. It returns the founders once this server knows that all of them agree,
// and otherwise nil.
func (a *Assembly) round(answers []Greeting) (base []Candidate, err error) {
	for i := range answers {
		if base := a.foundedWith(&answers[i].Hello); base != nil {
			return base, nil
		}
	}
	waiting := make([]Hello, 0, len(answers))
	a.yieldTo(answers)
	for _, g := range answers {
		switch {
		case g.Err != nil:
		case g.Member && (a.old.IsZero() || g.Cluster == a.old || g.Was == a.old):
			return nil, &RingExistsError{Addr: g.Asked, Cluster: g.Cluster}
		case !g.Cluster.IsZero() || g.Was != a.old:
		case !a.old.IsZero():
			waiting = append(waiting, g.Hello)
		case g.Expect == 0: // the peer is not bootstrapping, or not yet
		case g.Expect != a.expect:
			return nil, fmt.Errorf("bootstrap-expect: %s expects %d servers, but this server expects %d", g.Asked, g.Expect, a.expect)
		case g.Placement != a.Placement:
			return nil, fmt.Errorf("placement: %s uses %v, but this server uses %v; start all servers with the same --placement", g.Asked, g.Placement, a.Placement)
		default:
			waiting = append(waiting, g.Hello)
		}
	}
	return a.learn(waiting)
}

// foundedWith returns the founders of the peer's ring if this server is one of them, and otherwise nil. This server has
// then agreed to the bootstrap, but has not seen it complete, because it was slower or was down.
func (a *Assembly) foundedWith(h *Hello) (base []Candidate) {
	own := slices.IndexFunc(h.Gathered, func(c Candidate) bool {
		return c.Process.Process == a.self.Process.Process && c.Process.VNodes == a.self.Process.VNodes
	})
	if own < 0 || h.Cluster != clusterOf(a.old, h.Gathered) {
		return nil
	}
	base = slices.Clone(h.Gathered)
	base[own] = a.self // this server's address may have changed since
	return base
}

// addrs returns the addresses to contact in a round, excluding this server's own. They are the seeds and a sample of
// the known servers. If a new ring has more known servers than expected, all of them are included, so that dropSilent
// can detect those that are down.
func (a *Assembly) addrs(random rand.Source, seeds []string) []string {
	known, addrs := a.list(), slices.Clone(seeds)
	switch {
	case a.old.IsZero() && len(known) > a.expect:
	case a.old.IsZero() && a.expect > manyFounders:
		// A known seed is a founder like any other. If all founders kept calling it, it would be too busy to answer.
		addrs = slices.DeleteFunc(addrs, func(addr string) bool {
			return slices.ContainsFunc(known, func(c Candidate) bool { return c.Addr == addr })
		})
		known = a.partners(rand.New(random), known)
	default:
		rand.New(random).Shuffle(len(known), func(i, j int) { known[i], known[j] = known[j], known[i] })
		known = known[:min(len(known), assembleSample)]
	}
	for _, c := range known {
		addrs = append(addrs, c.Addr)
	}
	slices.Sort(addrs)
	return slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return addr == a.self.Addr })
}

// partners returns the known servers that rank first by rendezvous hashing, so the choice rarely changes as the list grows.
// The partners of all servers form a random graph, in which news travels in about log N rounds. An occasional further
// server repairs a graph that is not connected.
func (a *Assembly) partners(random *rand.Rand, known []Candidate) (chosen []Candidate) {
	ranks := make(map[string]ring.ID, len(known))
	for _, c := range known {
		ranks[c.Addr] = ring.Hash([]byte(a.self.Addr + " " + c.Addr))
	}
	known = slices.DeleteFunc(known, func(c Candidate) bool { return c.Addr == a.self.Addr })
	slices.SortStableFunc(known, func(x, y Candidate) int { return ranks[x.Addr].Compare(ranks[y.Addr]) })
	if len(known) <= assemblePartners {
		return known
	}
	chosen = slices.Clip(known[:assemblePartners])
	if random.IntN(2*assemblePartners) == 0 {
		chosen = append(chosen, known[random.IntN(len(known))])
	}
	return chosen
}

// learn merges the responses that other waiting servers have sent in one round. It returns the founders if all of them
// agree to the list.
//
// A server that has agreed to a list, and then learns of a new or replaced server, never agrees to the old list again.
// Its new list also includes the servers of the old one. Once a server finds that all agree to one list, no competing
// list can therefore get the agreement of all its servers. A server that arrives too late finds the ring and joins it.
func (a *Assembly) learn(answers []Hello) (base []Candidate, err error) {
	alive := []Candidate{a.self}
	for _, h := range answers {
		alive = append(alive, Candidate{Process: h.Process, Addr: h.Addr})
		a.want(h.Wanted)
		a.merge(h.Gathered)
	}
	slices.SortFunc(alive, compareCandidates)
	alive = slices.Compact(alive) // two seeds may lead to the same server
	for i := 1; i < len(alive); i++ {
		one, other := alive[i-1], alive[i]
		id, otherID := ring.ServerID(one.Process.Process), ring.ServerID(other.Process.Process)
		switch {
		case id == otherID:
			return nil, fmt.Errorf("%s and %s both have server ID %v: was a data directory copied?", one.Addr, other.Addr, one.Process)
		case id.Seed() == otherID.Seed() && one.Addr != other.Addr: // their versions would have the same Origin
			return nil, fmt.Errorf("%s and %s both started with server ID %x: was a data directory copied?", one.Addr, other.Addr, id.Seed())
		}
	}
	a.revive(alive)
	a.merge(alive)
	if a.old.IsZero() { // the servers of an old ring have records, so they are never replaced
		a.replace(alive)
	}
	for _, h := range answers { // merge again, because the list has changed and merge records who agrees to it
		a.merge(h.Gathered)
	}
	return a.agreed(), nil
}

// membersOf returns the virtual nodes of all founders, sorted by identifier.
func membersOf(base []Candidate) []ring.Ref {
	var refs []ring.Ref
	for _, c := range base {
		refs = append(refs, c.Process.Refs(c.Addr)...)
	}
	slices.SortFunc(refs, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
	return refs
}

// clusterOf derives a ring's cluster ID from the server IDs of its founders. If the founders re-create a ring, the old
// cluster ID is also part of the input.
func clusterOf(old ClusterID, base []Candidate) ClusterID {
	h := sha256.New()
	h.Write([]byte("chord cluster"))
	if !old.IsZero() {
		h.Write(old[:])
	}
	for _, c := range base {
		h.Write(c.Process.Process[:])
	}
	return ClusterID(h.Sum(nil)[:len(ClusterID{})])
}
