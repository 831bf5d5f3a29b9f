package dash

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/observe/eventlog"
)

const (
	// askEvery is the time between two RPCs for every serversPerAsk servers. An open page thus costs a small ring 20 RPCs
	// per second, and its data is about 5 s old in a large one.
	askEvery      = 50 * time.Millisecond
	serversPerAsk = 100
	// askAgain is how soon the same process is asked again.
	askAgain = time.Second
	// askTimeout is how long an answer may take.
	askTimeout = 2 * time.Second
	// firstRound is how many are asked at once when somebody begins to look, so that there is something to see.
	firstRound = 64
	// lookAgain is how long the collector goes on when nobody looks.
	lookAgain = 30 * time.Second
	// walkEvery is between two walks round a ring without gossip, and walkSoon if it has changed.
	walkEvery = 30 * time.Second
	walkSoon  = time.Second
	// namedFor is how long a server that is down stays listed after all other servers have forgotten it.
	namedFor = 2 * time.Minute
	// judgeEvery is how often the doctor is asked at most.
	judgeEvery = 250 * time.Millisecond
)

// collector knows the whole ring while somebody looks at it: it asks the other processes in turn, those in trouble more
// often.
type collector struct {
	o Options

	mu       sync.Mutex
	seen     map[string]*seen // by id; by address of whom nobody knows the id
	log      *eventlog.Log    // events of all processes, as they come in
	change   uint64           // number of the last change of any process
	news     chan struct{}    // closed with the next change
	report   doctor.Report
	reported uint64    // number of its last change
	began    time.Time // when the collector last started
	judged   time.Time
	walked   time.Time
	stirred  bool      // since then: a process has other neighbors
	looked   time.Time // when somebody did last
	streams  int       // that are open
	running  bool
	stopped  bool
	own      uint64 // last event of the own process that is in log
	first    sync.WaitGroup
	tasks    sync.WaitGroup
	ctx      context.Context
	end      context.CancelFunc
}

func newCollector(o Options) *collector {
	c := &collector{o: o, news: make(chan struct{}), log: eventlog.New("", time.Now)}
	c.ctx, c.end = context.WithCancel(context.Background())
	return c
}

// look begins to collect, unless that goes on already, and goes on for some time. It returns when the first processes
// have been heard, which takes askTimeout at most.
func (c *collector) look() {
	c.mu.Lock()
	c.looked = time.Now()
	if !c.running && !c.stopped {
		c.running = true
		c.began = time.Now()
		c.seen, c.log, c.judged, c.walked = map[string]*seen{}, eventlog.New("", time.Now), time.Time{}, time.Time{}
		_, c.own, _ = c.o.Witness.o.Log.After(0)
		c.refresh()
		for range firstRound {
			c.askNext(&c.first)
		}
		c.tasks.Go(c.run)
	}
	c.mu.Unlock()
	c.first.Wait()
}

// run asks the processes in turn until nobody looks any more.
func (c *collector) run() {
	for range pace.Every(c.ctx, askEvery) {
		c.mu.Lock()
		if c.streams == 0 && time.Since(c.looked) > lookAgain {
			c.running = false
			c.mu.Unlock()
			return
		}
		c.refresh()
		c.walk()
		for range 1 + (len(c.seen)-1)/serversPerAsk {
			c.askNext(&c.tasks)
		}
		c.judge()
		c.mu.Unlock()
	}
}

// close ends everything, the streams too.
func (c *collector) close() {
	c.mu.Lock()
	c.stopped = true
	c.mu.Unlock()
	c.end()
	c.first.Wait()
	c.tasks.Wait()
}

// walks reports whether the servers must be found by a walk, because gossip is off or omits the ring's guests.
func (c *collector) walks() bool { return c.o.Walk != nil && (c.o.Gossips == nil || !c.o.Gossips()) }

// walk finds the processes of a ring without gossip, now and then. The caller holds mu.
func (c *collector) walk() {
	wait := walkEvery
	if c.stirred {
		wait = walkSoon
	}
	if !c.walks() || time.Since(c.walked) < wait {
		return
	}
	c.walked, c.stirred = time.Now(), false
	c.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, walkEvery)
		defer cancel()
		addrs, _ := c.o.Walk(ctx) // as far as it came
		c.mu.Lock()
		defer c.mu.Unlock()
		for id, s := range c.seen {
			if s.State != doctor.Alive && c.obsolete(s) {
				c.drop(id)
			}
		}
		for _, addr := range addrs {
			c.meet(addr)
		}
	})
}

// meet takes in that there is, or was, a process at an address. The caller holds mu.
func (c *collector) meet(addr string) {
	known := false
	for _, s := range c.seen {
		if s.Addr == addr {
			s.named, known = time.Now(), true
		}
	}
	if !known {
		c.seen[addr] = &seen{named: time.Now(), Process: doctor.Process{ID: addr, Addr: addr, State: doctor.Unknown, FreeBytesHourAgo: -1, Troubles: []doctor.Trouble{}, Closed: []doctor.Closed{}, Nodes: []doctor.Node{}}}
		c.changed(c.seen[addr])
	}
}

// judge asks the doctor what is wrong, if something has changed. The caller holds mu.
func (c *collector) judge() {
	now := time.Now()
	if now.Sub(c.judged) < judgeEvery {
		return
	}
	c.judged = now
	report := c.o.Examine(c.view(now))
	if !reflect.DeepEqual(report, c.report) {
		c.report = report
		c.reported = c.change + 1
		c.change++
		c.tell()
	}
}

// view returns what is known. The caller holds mu.
func (c *collector) view(now time.Time) doctor.View {
	v := doctor.View{At: doctor.TimeOf(now), Self: c.o.Self, Cluster: c.o.Cluster(), Gossip: !c.walks(), Encrypted: c.o.Encrypted, Processes: make([]doctor.Process, 0, len(c.seen))}
	for _, s := range c.seen {
		v.Processes = append(v.Processes, s.Process)
	}
	slices.SortFunc(v.Processes, byAddr)
	return v
}

// changed tells the streams that something about a process is new. The caller holds mu.
func (c *collector) changed(s *seen) {
	c.change++
	s.changed = c.change
	c.tell()
}

// longAgo reports whether a process that has been gone since then is to be forgotten.
func (c *collector) longAgo(since doctor.Time) bool {
	return doctor.TimeOf(time.Now()).Sub(since) > awayFor
}

// obsolete reports whether a server that is down should no longer be listed and asked.
func (c *collector) obsolete(s *seen) bool {
	return c.longAgo(s.Since) || time.Since(s.named) > namedFor
}

// drop forgets a process. The caller holds mu.
func (c *collector) drop(id string) {
	delete(c.seen, id)
	c.change++
	c.tell()
}

// tell wakes the streams. The caller holds mu.
func (c *collector) tell() {
	close(c.news)
	c.news = make(chan struct{})
}
