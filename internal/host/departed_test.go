package host

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// heapCensus finds, for each struct field that a server can reach, the longest map or slice in that field. It needs
// no list of those fields, so it also covers state that is added later.
type heapCensus struct {
	elements map[string]int
	visited  map[reflect.Value]bool
}

func countElements(p *process) map[string]int {
	synctest.Wait()
	c := heapCensus{map[string]int{}, map[reflect.Value]bool{}}
	c.visit("", reflect.ValueOf(p))
	return c.elements
}

// uncounted lists the types that lead to other servers, and the logs and caches whose small capacity is fixed.
var uncounted = []string{"host.Options", "memnet.", "eventlog.Log", "peertable.Table", "replica.memorySpan"}

func (c *heapCensus) visit(field string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Interface:
		c.visit(field, v.Elem())
	case reflect.Pointer:
		target := reflect.NewAt(v.Type().Elem(), v.UnsafePointer())
		if !c.visited[target] {
			c.visited[target] = true
			c.visit(field, v.Elem())
		}
	case reflect.Map, reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 && v.Kind() != reflect.Map {
			return
		}
		if v.Kind() != reflect.Array {
			c.elements[field] = max(c.elements[field], v.Len())
		}
		for _, element := range v.Seq2() {
			c.visit(field, element)
		}
	case reflect.Struct:
		typ := v.Type()
		if strings.HasPrefix(typ.String(), "atomic.Pointer[") {
			target := typ.Field(0).Type.Elem().Elem() // the first field is a [0]*T
			c.visit(field, reflect.NewAt(target, v.FieldByName("v").UnsafePointer()))
			return
		}
		followed := strings.Contains(typ.PkgPath(), "chordkv") || strings.HasSuffix(typ.PkgPath(), "memberlist")
		if !followed || slices.ContainsFunc(uncounted, func(name string) bool { return strings.HasPrefix(typ.String(), name) }) {
			return
		}
		for i := range v.NumField() {
			c.visit(typ.String()+"."+typ.Field(i).Name, v.Field(i))
		}
	}
}

// "Nothing grows with the servers that have left." One server watches all others being replaced many times.
func TestNothingGrowsWithDepartures(t *testing.T) {
	testtier.FullOnly(t)
	if raced.Enabled {
		t.Skip("the test reads the server's memory without its locks")
	}
	memnet.Bubble(t, testNothingGrowsWithDepartures)
}

func testNothingGrowsWithDepartures(t *testing.T) {
	const servers, warmup, departures, tolerance = 7, 30, 60, 20
	l := startLab(t, servers, asPeer)
	whole(t, l, servers)
	l.options.RandomIDs = true // choosing them would take much of the time
	survivor := l.Ring[0]
	c := client(t, survivor.Addr())
	var before map[string]int
	for i := range warmup + departures {
		if i == warmup {
			before = countElements(survivor)
		}
		l.mu.Lock()
		victim := l.members[1+i%(servers-1)]
		l.mu.Unlock()
		if i%5 >= 2 {
			victim.kill()
		} else if err := victim.leaveForOperator(t.Context()); err != nil {
			t.Fatal(err)
		}
		<-victim.done
		if _, _, err := l.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		if _, err := c.Put(t.Context(), fmt.Append(nil, i%10), []byte("value"), node.LevelQuorum); err != nil {
			t.Fatal(err)
		}
	}
	after := countElements(survivor)
	delete(after, "dash.Witness.samples") // one for every ten seconds of the last hour
	// This hash table has up to four slots for each of the puts that happen to share its shard. Its entries are counted.
	delete(after, "replica.requestTable.index")
	for _, field := range slices.Sorted(maps.Keys(after)) {
		if after[field] > before[field]+tolerance {
			t.Errorf("%s has grown from %d to %d elements during %d departures", field, before[field], after[field], departures)
		}
	}
	if after["replica.Promises.Table"] == 0 {
		t.Error("the count has not reached the election state")
	}
	if n := len(survivor.gossiper.sightings(true)); n == 0 || n > servers {
		t.Errorf("the server gossips %d coordinates, want 1 to %d", n, servers)
	}

	view, err := dash.Collect(t.Context(), []string{survivor.Addr()}, c)
	if err != nil {
		t.Fatal(err)
	}
	if report := doctor.Examine(view); len(report.Findings) > 1 || len(view.Processes) > servers+tolerance {
		t.Errorf("chord doctor knows %d servers, and has %d findings: %.2000s", len(view.Processes), len(report.Findings), fmt.Sprint(report))
	}
}
