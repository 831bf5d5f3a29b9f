package host

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/door"
)

// converse sends commands to a listener, and reads the replies up to the given line.
func converse(t *testing.T, d *Door, commands, last string) {
	t.Helper()
	c := visit(t, d)
	if _, err := io.WriteString(c, commands); err != nil {
		t.Fatal(err)
	}
	for in := bufio.NewScanner(c); in.Text() != last; {
		if !in.Scan() {
			t.Fatalf("no %q: %v", last, in.Err())
		}
	}
}

// Most of these operations are forwarded, but each counts only on the server that the client has contacted.
func TestActivityCountsOnce(t *testing.T) { memnet.Bubble(t, testActivityCountsOnce) }

func testActivityCountsOnce(t *testing.T) {
	const keys = 10
	r := startDoors(t, 3)
	grpc := client(t, r[0].local.Addr)
	var redis, memcached strings.Builder
	for i := range keys {
		fmt.Fprintf(&redis, "SET k%d v\r\nHSET h%[1]d f v\r\n", i)
		fmt.Fprintf(&memcached, "get k%d other\r\n", i)
	}
	eventually(t, func() error { // a stalled machine can spread the operations over more than the five seconds of a snapshot
		began := time.Now()
		converse(t, r[0].Doors()[0], redis.String()+"PING\r\n", "+PONG")
		converse(t, r[1].Doors()[1], memcached.String()+"mn\r\n", "MN")
		for i := range keys {
			op := node.Op{Kind: node.OpGet, Key: fmt.Append(nil, "k", i)}
			if _, err := grpc.Do(t.Context(), op); err != nil {
				return err
			}
			if _, err := r[2].Here().Do(t.Context(), op); err != nil {
				return err
			}
		}
		var rates [3][4]float64
		var k0, overGRPC float64
		for i, p := range r {
			s := p.activity.Snapshot(began.Add(5 * time.Second))
			overGRPC, s.Rates[activity.GRPC] = overGRPC+s.Rates[activity.GRPC], 0 // the client goes to the owners
			rates[i] = s.Rates
			if at := slices.IndexFunc(s.Keys, func(h activity.Hot) bool { return string(h.Name) == "k0" }); at >= 0 {
				k0 += s.Keys[at].Rate
			}
		}
		want := [3][4]float64{{activity.Redis: (2*keys + 1) / 5.0}, {activity.Memcached: (keys + 1) / 5.0}, {activity.Embedded: keys / 5.0}}
		if got := fmt.Sprintf("%.0f %.0f", 5*overGRPC, 5*k0); rates != want || got != "10 4" {
			time.Sleep(time.Second) // so that the next attempt begins in another second
			return fmt.Errorf("rates %v, want %v; gRPC operations and uses of k0: %s, want 10 4", rates, want, got)
		}
		return nil
	})
}

func TestDashboardTop(t *testing.T) { memnet.Bubble(t, testDashboardTop) }

func testDashboardTop(t *testing.T) {
	l, api := watched(t, "127.0.0.1:0")
	c := client(t, l.Ring[1].local.Addr)
	eventually(t, func() error {
		for _, key := range []string{"cold", door.DatabasePrefix(17) + "\xffhot", door.DatabasePrefix(17) + "\xffhot"} {
			if _, err := c.Do(t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)}); err != nil {
				return err
			}
		}
		top, _ := ask[dash.Top](t, "GET", api+"top", "")
		if len(top.Servers) != 5 || len(top.Keys) == 0 || len(top.Slowest) == 0 || string(top.Keys[0].Name) != "\xffhot" || top.Keys[0].Database != 17 {
			return fmt.Errorf("got %+v", top)
		}
		return nil
	})
}

func TestDashboardDatabases(t *testing.T) { memnet.Bubble(t, testDashboardDatabases) }

func testDashboardDatabases(t *testing.T) {
	l, api := watched(t, "127.0.0.1:0")
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	type key struct {
		Key, Preview string
		DB           int
	}
	type list struct {
		Keys  []key
		After string
		Done  bool
	}
	databases := []int{0, 1, 10, 16, 31}
	for _, db := range databases {
		for _, name := range []string{"a1", "a2", "b"} {
			if _, status := ask[key](t, "PUT", fmt.Sprint(api, "keys/", encode(name), "?db=", db), fmt.Sprint(db), "If-None-Match", "*"); status != http.StatusOK {
				t.Fatalf("PUT in database %d: status %d", db, status)
			}
		}
	}
	for _, db := range databases {
		wantValue(t, l.Ring[0].local.Addr, door.DatabasePrefix(db)+"b", fmt.Sprint(db))
		if got, _ := ask[key](t, "GET", fmt.Sprint(api, "keys/", encode("b"), "?db=", db), ""); got != (key{encode("b"), encode(fmt.Sprint(db)), db}) {
			t.Errorf("database %d: got %+v", db, got)
		}
		var page list
		var listed []key
		for !page.Done {
			var status int
			url := fmt.Sprint(api, "keys?limit=1&prefix=", encode("a"), "&db=", db, "&after=", page.After)
			if page, status = ask[list](t, "GET", url, ""); status != http.StatusOK {
				t.Fatalf("%s: status %d", url, status)
			}
			listed = append(listed, page.Keys...)
		}
		if len(listed) != 2 || !slices.Contains(listed, key{Key: encode("a1"), DB: db}) || !slices.Contains(listed, key{Key: encode("a2"), DB: db}) {
			t.Errorf("database %d lists %+v", db, listed)
		}
	}
	for _, path := range []string{"keys?db=32", "keys/YQ?db=-1", "keys/YQ/value?db=x"} {
		if _, status := ask[key](t, "GET", api+path, ""); status != http.StatusBadRequest {
			t.Errorf("%s: status %d", path, status)
		}
	}
}

// Rehearsals and the dashboard's charts get the count of chord top, whichever server owns the keys.
func TestInventoryCountsAllProtocols(t *testing.T) { memnet.Bubble(t, testInventoryCountsAllProtocols) }

func testInventoryCountsAllProtocols(t *testing.T) {
	const keys = 10
	r := startDoors(t, 3)
	grpc := client(t, r[0].local.Addr)
	var redis, memcached strings.Builder
	for i := range keys {
		fmt.Fprintf(&redis, "GET k%d\r\nHSET h%[1]d f v\r\nEVAL \"return 1\" 1 h%[1]d\r\nEVAL_RO \"return nil+1\" 1 h%[1]d\r\n", i)
		fmt.Fprintf(&memcached, "get k%d other\r\nreplace absent%[1]d 0 0 1\r\nv\r\n", i)
	}
	count := func() (sum [3]int64) {
		for _, p := range r {
			observed, err := grpc.Observe(t.Context(), p.local.Addr, &chordv1.ObserveRequest{Inventory: &chordv1.InventoryRequest{}})
			if err != nil {
				t.Fatal(err)
			}
			u := observed.GetInventory().GetUsage()
			sum = [3]int64{sum[0] + u.GetReads(), sum[1] + u.GetWrites(), sum[2] + int64(p.activity.Totals().Failed)}
		}
		return sum
	}
	eventually(t, func() error { // on a stalled machine, operations can fail or be retried
		before := count()
		converse(t, r[0].Doors()[0], redis.String()+"SELECT 16\r\n"+redis.String()+"PING\r\n", "+PONG")
		converse(t, r[1].Doors()[1], memcached.String()+"mn\r\n", "MN")
		for i := range keys {
			if _, err := grpc.Do(t.Context(), node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "g", i)}); err != nil {
				return err
			}
		}
		got := count()
		for i := range got {
			got[i] -= before[i]
		}
		if want := [3]int64{5*keys + 3, 6 * keys, 2 * keys}; got != want {
			return fmt.Errorf("reads, writes and errors: got %v, want %v", got, want)
		}
		return nil
	})
}
