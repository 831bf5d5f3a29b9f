package doors_test

import (
	"bufio"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/chordkv/chord/tools/doors/servers"
)

// layout is the kind of database and of key names.
type layout string

const (
	tagged      layout = "tagged"   // an ordinary database, and keys with one hash tag
	untagged    layout = "untagged" // an ordinary database, and keys without hash tags
	singleShard layout = "single"   // a single-shard database on the --resp-single port
)

func (l layout) endpoint(server *servers.Chordd) endpoint {
	if l == singleShard {
		return endpoint{"tcp", server.Single}
	}
	return endpoint{"tcp", server.Resp}
}

// path is one way in which commands reach their keys.
type path struct {
	layout layout
	mode   mode
	key    func(name string) string // returns a key that belongs to owner
	owner  *servers.Chordd
	entry  *servers.Chordd // receives the commands
	far    *servers.Chordd // is neither owner nor entry
	redis  endpoint
	turn   int // rotates the sizes and protocol versions among the paths
}

// matches reports whether one of the labels describes the path. The label "a+b" requires both a and b.
func (p path) matches(labels []string) bool {
	own := append(strings.Split(p.mode.name, "-"), string(p.layout))
	return slices.ContainsFunc(labels, func(label string) bool {
		return !slices.ContainsFunc(strings.Split(label, "+"), func(part string) bool { return !slices.Contains(own, part) })
	})
}

// ownerPid returns the process ID of the server that runs the scripts on a key.
func ownerPid(c *rawClient, key string) int {
	return infoField(c.do("EVAL", "return redis.call('INFO', 'server')", "1", key), "process_id")
}

// newPath returns a path without a mode. Its entry is the owner, unless forwarded is true.
func newPath(t *testing.T, ring []*servers.Chordd, redis endpoint, l layout, forwarded bool) path {
	p := path{layout: l, redis: redis, key: func(name string) string { return "k:" + name }}
	if l == tagged {
		p.key = func(name string) string { return "{k}:" + name }
	}
	var owner int
	eventually(t, func() error { // servers run scripts themselves until they know each other's versions
		var pids []int
		for _, server := range ring {
			pids = append(pids, ownerPid(newRawClient(t, l.endpoint(server), 2), p.key("a")))
		}
		owner = slices.IndexFunc(ring, func(c *servers.Chordd) bool { return c.Pid() == pids[0] })
		if owner < 0 || slices.Min(pids) != slices.Max(pids) {
			return fmt.Errorf("the servers name different owners: %v", pids)
		}
		return nil
	})
	p.owner, p.entry, p.far = ring[owner], ring[owner], ring[(owner+1)%len(ring)]
	if forwarded {
		p.entry = ring[(owner+2)%len(ring)]
	}
	if l == untagged {
		p.key = keysOwnedBy(t, p.owner)
	}
	return p
}

// keysOwnedBy returns a function that extends a name to an untagged key of the server.
func keysOwnedBy(t *testing.T, owner *servers.Chordd) func(name string) string {
	c, keys := newRawClient(t, untagged.endpoint(owner), 2), map[string]string{}
	return func(name string) string {
		for i := 0; keys[name] == "" && i < 1000; i++ {
			key := fmt.Sprint("k:", name, ":", i)
			if pid := ownerPid(c, key); pid == owner.Pid() {
				keys[name] = key
			}
		}
		return keys[name] // the empty key fails any scenario
	}
}

// receivedPrograms returns how many groups of commands other servers have forwarded to a server.
func receivedPrograms(t *testing.T, server *servers.Chordd) (programs int) {
	r, err := http.Get(server.Admin + "metrics")
	must(t, err)
	defer r.Body.Close()
	lines := bufio.NewScanner(r.Body)
	for lines.Scan() {
		series, value, _ := strings.Cut(lines.Text(), " ")
		if strings.HasPrefix(series, "chord_rpc_op_seconds_count{") && strings.Contains(series, `program"`) {
			n, err := strconv.ParseFloat(value, 64)
			must(t, err)
			programs += int(n)
		}
	}
	must(t, lines.Err())
	return programs
}

// checkRoute checks that the commands which run sends to the entry server are forwarded exactly if it is not the owner.
func (p path) checkRoute(t *testing.T, ring []*servers.Chordd, run func()) {
	before := map[*servers.Chordd]int{}
	for _, server := range ring {
		before[server] = receivedPrograms(t, server)
	}
	run()
	for _, server := range ring {
		got := receivedPrograms(t, server) - before[server]
		if want := server == p.owner && server != p.entry; (got > 0) != want {
			t.Errorf("%s received %d forwarded programs; the entry is %s, and the owner is %s", server.Listen, got, p.entry.Listen, p.owner.Listen)
		}
	}
}

// checkOwner checks that the keys have not moved to another server, which would change the path.
func (p path) checkOwner(t *testing.T) {
	if got := ownerPid(newRawClient(t, p.layout.endpoint(p.entry), 2), p.key("a")); got != p.owner.Pid() {
		t.Errorf("commands run in process %d, want %d", got, p.owner.Pid())
	}
}
