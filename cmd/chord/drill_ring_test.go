package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc"
)

// drill is a ring of whole servers in virtual time, and what the test knows about it.
type drill struct {
	t     *testing.T
	rand  *rand.Rand
	dir   string
	began time.Time
	names int // addresses and directories so far

	machines  []*machine
	bootstrap int                // --bootstrap-expect; if 0, the first server has no --join
	configure func(*host.Config) // changes the settings of all servers; may be nil
	cluster   node.ClusterID     // of the ring that has the keys
	snapshot  []byte             // of a restore that has yet to succeed

	// allFaults adds deletes, and the incidents of drill_disks_test.go. That changes what a seed draws, so the tests of
	// particular seeds leave it unset.
	allFaults bool

	keys         [drillKeys]drillKey
	lastRollback time.Time
}

// machine is the place of one server.
type machine struct {
	addr      string
	former    []string // addresses
	data      string
	image     string // an old copy of data, if there is one
	wrongFlag string // a key of wrongFlags, if the server has one
	noJoin    bool
	destroyed bool // it can never be started again
	lostData  bool // its disk has been replaced or rolled back
	full      atomic.Bool
	readsFail atomic.Bool
	badSector atomic.Pointer[diskByte]

	join    []string // at the last start
	started time.Time
	stop    context.CancelFunc
	done    chan struct{}
	exit    error // valid once done is closed

	mu      sync.Mutex
	kill    func()
	records *store.Pebble

	outside func(error) // host.Options.Outside of the next start
}

func newDrill(t *testing.T, seed uint64) *drill {
	// Pebble backs off after a failed compaction only if virtual time, which starts in 2000, is ahead of real time.
	time.Sleep(100 * 365 * 24 * time.Hour)
	cryptotest.SetGlobalRandom(t, seed) // for the server IDs
	d := &drill{t: t, rand: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), began: time.Now()}
	t.Chdir(d.dir) // chord doctor advises exports to relative paths
	t.Cleanup(func() { d.crash(d.machines...) })
	return d
}

func (d *drill) logf(format string, args ...any) {
	fmt.Fprintf(d.t.Output(), "%6.1fs %s\n", time.Since(d.began).Seconds(), fmt.Sprintf(format, args...))
}

func (d *drill) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *drill) newAddr() string {
	d.names++
	return fmt.Sprintf("127.0.0.1:%d", 7000+2*d.names)
}

func (d *drill) newDir() string {
	d.names++
	return filepath.Join(d.dir, fmt.Sprint(d.names))
}

func (d *drill) newMachine() *machine {
	m := &machine{addr: d.newAddr(), data: d.newDir()}
	d.machines = append(d.machines, m)
	return m
}

// build starts a ring and fills it. Each machine keeps an image of its disk from before the last writes.
func (d *drill) build(servers int, together bool) {
	if together && servers > 1 {
		d.bootstrap = servers
	}
	for range servers {
		d.newMachine()
	}
	d.machines[0].noJoin = d.bootstrap == 0
	d.logf("a ring of %v, --bootstrap-expect %d", d.machines, d.bootstrap)
	d.createRing()
	written := d.write(drillKeys)
	for _, m := range d.machines {
		m.image = d.copyOf(m.data)
	}
	if written += d.write(drillKeys / 4); written != drillKeys+drillKeys/4 {
		d.t.Fatalf("the new ring has acknowledged only %d writes", written)
	}
}

func (d *drill) createRing() {
	for _, m := range d.machines {
		d.start(m)
	}
	time.Sleep(5 * time.Second)
	d.cluster = d.clusterOf(d.machines[0])
}

func (m *machine) String() string { return m.addr }

// config returns the settings for a server's next start. --join lists the addresses that the machines have by then.
func (d *drill) config(m *machine) host.Config {
	cfg := host.DefaultConfig()
	cfg.Listen, cfg.Data, cfg.Admin, cfg.VNodes, cfg.Bootstrap = m.addr, m.data, host.Off, 2, d.bootstrap
	cfg.CacheBytes, cfg.ScrubEvery = 0, 0 // as in a large store, where most records are cold, and a scrub is hours away
	for _, other := range d.machines {
		if !m.noJoin {
			cfg.Join = append(cfg.Join, other.addr)
		}
	}
	if d.configure != nil {
		d.configure(&cfg)
	}
	if m.wrongFlag != "" {
		wrongFlags[m.wrongFlag](&cfg)
	}
	return cfg
}

func (d *drill) start(m *machine) {
	cfg := d.config(m)
	d.must(cfg.Validate())
	m.join = cfg.Join
	o := host.Options{
		Outside: m.outside,
		TuneStore: func(o *store.PebbleOptions) {
			o.FS, o.BallastBytes, o.MemTableBytes = drillDisk{vfs.Default, m}, 0, 64<<10 // so that a few keys fill tables
			// A store with less than four times its reserve does not pace its flushes. Pacing would stop virtual time,
			// because it sleeps while writers wait for a mutex.
			o.ReserveBytes = drillFreeBytes / 2
		},
		Running: func(kill func(), records *store.Pebble) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.kill, m.records = kill, records
		},
	}
	if *drillLogs {
		o.Log = zerolog.New(d.t.Output()).Level(zerolog.InfoLevel).With().Timestamp().Str("server", m.addr).Logger()
	}
	ctx, stop := context.WithCancel(context.Background())
	m.started, m.stop, m.done, m.kill = time.Now(), stop, make(chan struct{}), func() {}
	go func() {
		defer close(m.done)
		defer stop()
		if m.exit = host.Run(ctx, context.Background(), cfg, o); m.exit != nil {
			d.logf("%v has exited: %v", m, m.exit)
		}
	}()
	synctest.Wait()
}

func (m *machine) running() bool {
	select {
	case <-m.done:
		return false
	default:
		return m.done != nil
	}
}

// crash stops servers at the same moment, and without notifying their peers or flushing their stores.
func (d *drill) crash(machines ...*machine) {
	// A server that is just changing its ID needs a second kill.
	for ; slices.ContainsFunc(machines, (*machine).running); time.Sleep(10 * time.Millisecond) {
		for _, m := range machines {
			m.mu.Lock()
			if m.running() {
				m.kill()
			}
			m.mu.Unlock()
		}
	}
}

func (d *drill) shutDown(m *machine) {
	m.stop()
	<-m.done
}

func (d *drill) restart(m *machine) {
	d.shutDown(m)
	d.start(m)
}

func (d *drill) where(f func(*machine) bool) []*machine {
	return slices.DeleteFunc(slices.Clone(d.machines), func(m *machine) bool { return m.destroyed || !f(m) })
}

// members returns the running servers of the ring that has the keys.
func (d *drill) members() []*machine {
	return d.where(func(m *machine) bool { return d.clusterOf(m) == d.cluster })
}

// inSecondRing reports whether m runs in a ring that was created by accident.
func (d *drill) inSecondRing(m *machine) bool {
	id := d.clusterOf(m)
	return !id.IsZero() && id != d.cluster
}

// clusterOf returns zero if the server is down or has no ring yet.
func (d *drill) clusterOf(m *machine) node.ClusterID {
	if !m.running() {
		return node.ClusterID{}
	}
	c := d.client(m)
	defer c.Close()
	h, _ := c.Hello(d.t.Context())
	return h.Cluster
}

func (d *drill) client(m *machine) *rpc.Client {
	cfg := rpc.DefaultClientConfig(m.addr)
	cfg.WaitClosed = -1
	c, err := rpc.NewClient(cfg)
	d.must(err)
	return c
}

// chord runs a command, and answers its prompt with yes.
func (d *drill) chord(args ...string) (exit int, stdout, stderr string) {
	return d.chordWith(nil, args...)
}

func (d *drill) chordWith(stdin io.Reader, args ...string) (exit int, stdout, stderr string) {
	a, out, errs := realApp()
	a.LookupEnv, a.diagnose = testEnv(nil), prober{network.Dial, time.Second}.diagnose
	if a.stdin = stdin; stdin == nil {
		a.stdin, a.stdinTTY = strings.NewReader("y\n"), true
	}
	exit = a.run(d.t.Context(), args)
	return exit, out.String(), errs.String()
}

// restore restores the given part of the snapshot.
func (d *drill) restore(at *machine, part []byte) (ok bool) {
	exit, _, errs := d.chordWith(bytes.NewReader(part), "snapshot", "restore", "-", "--server", at.addr)
	d.logf("chord snapshot restore: exit code %d %s", exit, errs)
	return exit == cli.ExitOK
}

// copyOf copies a directory while no server is writing.
func (d *drill) copyOf(dir string) string {
	synctest.Wait()
	to := d.newDir()
	d.must(os.CopyFS(to, os.DirFS(dir)))
	return to
}

const drillFreeBytes = 1 << 30

// drillDisk is a file system that another program can fill, up to a part of the store's reserve. Its reads can fail.
type drillDisk struct {
	vfs.FS
	m *machine
}

func (f drillDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if f.m.full.Load() {
		return vfs.DiskUsage{AvailBytes: 8 << 20}, nil
	}
	return vfs.DiskUsage{AvailBytes: drillFreeBytes}, nil
}
