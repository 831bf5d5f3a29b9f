package host

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// watched is a ring of five with one page; the other processes have no listener for operators.
func watched(t *testing.T, gossip string) (l *Lab, api string) {
	t.Helper()
	stop, end := context.WithCancel(context.Background())
	l, err := StartLab(stop, 5, func(index int) Config {
		cfg := inMemory()
		cfg.Grace, cfg.Gossip, cfg.Admin = 0, gossip, Off
		cfg.StopTimeout = time.Hour
		if index == 0 {
			cfg.Admin = "127.0.0.1:0"
		}
		return cfg
	}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- l.Run(stop, context.Background()) }()
	t.Cleanup(func() {
		end()
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("stop: %v", err)
			}
		case <-time.After(testTimeout):
			t.Error("the servers wait for the dashboard's clients instead of stopping")
		}
	})
	return l, "http://" + l.Ring[0].AdminAddr() + "/api/v1/"
}

// httpClient returns a client on the test's network.
func httpClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: network.Dial, DisableKeepAlives: true}}
}

// ask reads an answer of the API.
func ask[T any](t *testing.T, method, url, body string, headers ...string) (answer T, status int) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := httpClient().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "application/json") {
		if err := json.Unmarshal(text, &answer); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	return answer, resp.StatusCode
}

type ringSeen struct {
	doctor.View
	doctor.Report
	Seq uint64
}

// One process shows the whole ring, sees one die at once, and a new one.
func TestDashboard(t *testing.T) {
	for _, gossip := range []string{"127.0.0.1:0", Off} {
		memnet.Run(t, gossip, func(t *testing.T) {
			l, api := watched(t, gossip)
			var ring ringSeen
			eventually(t, func() error {
				ring, _ = ask[ringSeen](t, http.MethodGet, api+"ring", "")
				if n := countIn(ring.View, doctor.Alive); n != 5 || ring.Severity != doctor.OK {
					return fmt.Errorf("%d are seen: %+v", n, ring.Report)
				}
				return nil
			})
			events := follow(t, fmt.Sprintf("%sevents?after=%d", api, ring.Seq))
			victim := l.Ring[2].local.Identity.String()
			if _, status := ask[any](t, http.MethodPost, api+"dev/processes/"+victim+"/kill", ""); status != http.StatusNoContent {
				t.Fatalf("kill: %d", status)
			}
			for e := range events {
				if e.K == "process" && e.Value.ID == victim && e.Value.State == doctor.Dead {
					break
				}
			}
			fresh, status := ask[struct{ ID string }](t, http.MethodPost, api+"dev/processes", "")
			if status != http.StatusCreated {
				t.Fatalf("start: %d", status)
			}
			for e := range events {
				if e.K == "process" && e.Value.ID == fresh.ID && e.Value.Ready {
					break
				}
			}
			_, status = ask[any](t, http.MethodPost, api+"dev/processes/"+ring.Self+"/kill", "")
			if status != http.StatusConflict {
				t.Errorf("the process whose page it is was killed: %d", status)
			}
		})
	}
}

func countIn(v doctor.View, s doctor.State) (n int) {
	for _, p := range v.Processes {
		if p.State == s && p.Seen > 0 && len(p.Nodes) > 0 {
			n++
		}
	}
	return n
}

type told struct {
	K     string
	Value doctor.Process
}

// follow reads events until the end of the test.
func follow(t *testing.T, url string) <-chan told {
	t.Helper()
	resp, err := httpClient().Get(url)
	if err != nil {
		t.Fatal(err)
	}
	events := make(chan told)
	ctx := t.Context()
	go func() {
		defer resp.Body.Close()
		defer close(events)
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
			data, ok := strings.CutPrefix(lines.Text(), "data: ")
			var e told
			if !ok || json.Unmarshal([]byte(data), &e) != nil {
				continue
			}
			select {
			case events <- e:
			case <-ctx.Done():
			}
		}
	}()
	return events
}

// keySeen is what the test wants to know of GET keys/{key}.
type keySeen struct {
	Found    bool
	Version  string
	Bytes    string
	Preview  string
	Chunked  bool
	Form     string
	Owner    struct{ Addr string }
	Replicas []replicaSeen
	Trace    struct{ Hops []struct{ Kind, Why string } }
}

type replicaSeen struct {
	Owner, Found, Deleted bool
	Version, Error        string
}

// A page shows where a key lies, and changes it only for who has seen what is there.
func TestDashboardKeys(t *testing.T) { memnet.Bubble(t, testDashboardKeys) }

func testDashboardKeys(t *testing.T) {
	l, api := watched(t, Off)
	key := func(k string) string { return api + "keys/" + base64.RawURLEncoding.EncodeToString([]byte(k)) }
	const markup = `<img src=x onerror=alert(1)>`
	if _, status := ask[keySeen](t, http.MethodPut, key("a/b\x00"), markup); status != http.StatusPreconditionRequired {
		t.Errorf("a put without a condition: %d", status)
	}
	written, status := ask[keySeen](t, http.MethodPut, key("a/b\x00"), markup, "If-None-Match", "*")
	if status != http.StatusOK {
		t.Fatalf("put: %d", status)
	}
	for _, trace := range []string{"process", "fingers"} {
		k, _ := ask[keySeen](t, http.MethodGet, key("a/b\x00")+"?trace="+trace, "")
		if k.Version != written.Version || k.Bytes != "28" || k.Preview != base64.RawURLEncoding.EncodeToString([]byte(markup)) || len(k.Replicas) != 3 {
			t.Errorf("%+v", k)
		}
		if hops := k.Trace.Hops; len(hops) == 0 && k.Owner.Addr == l.Ring[0].local.Addr {
			continue // whoever owns the key need not look for it
		} else if len(hops) == 0 || hops[len(hops)-1].Kind != "owner" || hops[0].Why == "" {
			t.Errorf("%s: %+v", trace, hops)
		}
	}
	if _, status := ask[any](t, http.MethodPut, key("a/b\x00"), "lost", "If-None-Match", "*"); status != http.StatusPreconditionFailed {
		t.Errorf("created twice: %d", status)
	}
	next, status := ask[keySeen](t, http.MethodPut, key("a/b\x00"), "", "If-Match", written.Version)
	if status != http.StatusOK {
		t.Errorf("changed: %d", status)
	}
	if _, status := ask[any](t, http.MethodDelete, key("a/b\x00"), "", "If-Match", written.Version); status != http.StatusPreconditionFailed {
		t.Errorf("deleted though it has changed: %d", status)
	}
	if _, status := ask[any](t, http.MethodDelete, key("a/b\x00"), "", "If-Match", `"`+next.Version+`"`); status != http.StatusOK {
		t.Errorf("deleted: %d", status)
	}
	k, _ := ask[keySeen](t, http.MethodGet, key("a/b\x00"), "")
	if k.Found || !slices.ContainsFunc(k.Replicas, func(r replicaSeen) bool { return r.Owner && r.Deleted }) {
		t.Errorf("after the delete: %+v", k)
	}

	// Clients of Redis keep what they need beside a value.
	c := client(t, l.Ring[1].local.Addr)
	r, err := c.Do(t.Context(), node.Op{Kind: node.OpPut, Key: []byte("fields"), Value: []byte("x"), Form: node.Hash})
	if err != nil {
		t.Fatal(err)
	}
	if _, status := ask[any](t, http.MethodPut, key("fields"), "y", "If-Match", r.Version.String()); status != http.StatusConflict {
		t.Errorf("bytes took the place of a hash: %d", status)
	}
}

// Pages of keys with a prefix together have each of them once.
func TestDashboardLists(t *testing.T) { memnet.Bubble(t, testDashboardLists) }

func testDashboardLists(t *testing.T) {
	l, api := watched(t, Off)
	c := client(t, l.Ring[1].local.Addr)
	want := map[string]bool{}
	for i := range 200 {
		key := fmt.Sprintf("%c%d", "ab"[i%2], i)
		if _, err := c.Put(t.Context(), []byte(key), []byte("value"), node.LevelQuorum); err != nil {
			t.Fatal(err)
		}
		if key[0] == 'a' {
			want[base64.RawURLEncoding.EncodeToString([]byte(key))] = true
		}
	}
	var after string
	var seen float64
	for done := false; !done; {
		page, status := ask[struct {
			Keys  []struct{ Key string }
			After string
			Seen  float64
			Done  bool
		}](t, http.MethodGet, api+"keys?limit=7&prefix=YQ&after="+after, "")
		if status != http.StatusOK || page.Seen < seen || len(page.Keys) > 7 {
			t.Fatalf("%d %+v", status, page)
		}
		for _, k := range page.Keys {
			if !want[k.Key] {
				t.Errorf("%s: twice, or not asked for", k.Key)
			}
			delete(want, k.Key)
		}
		after, seen, done = page.After, page.Seen, page.Done
	}
	if len(want) > 0 {
		t.Errorf("missing: %v", want)
	}
}

// The page of an encrypted ring is for operators: a link lets in once, and whose token is revoked is out.
func TestDashboardLogin(t *testing.T) { memnet.Bubble(t, testDashboardLogin) }

func testDashboardLogin(t *testing.T) {
	cfg := onDisk(t)
	cfg.TLS, cfg.Admin = TLSOn, "127.0.0.1:0"
	r := mustStart(t, cfg)
	kept, err := access.ReadFile(cfg.Data)
	if err != nil {
		t.Fatal(err)
	}
	connect := func(grant access.Grant) *grpc.ClientConn {
		token, err := access.NewKeys(kept.Secrets).NewToken(grant, time.Now(), 0)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := rpc.NewConn(r.addr, rpc.WithPass(token.Pass())...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	web, eva := connect(access.Grant{Role: access.Client, Name: "web", All: access.WriteAll}), connect(access.Grant{Role: access.Operator, Name: "eva"})
	if m, err := chordv1.NewAdminServiceClient(web).Dashboard(t.Context(), &chordv1.DashboardRequest{}); err == nil {
		t.Errorf("a client has got a link: %s", m.GetUrl())
	}
	m, err := chordv1.NewAdminServiceClient(eva).Dashboard(t.Context(), &chordv1.DashboardRequest{})
	if err != nil {
		t.Fatal(err)
	}
	page, token, _ := strings.Cut(m.GetUrl(), "#token=")
	bearer := func(text string) []string { return []string{"Authorization", "Bearer " + text} }
	for _, path := range []string{"ring", "events", "keys", "history"} {
		for _, headers := range [][]string{nil, bearer(""), bearer(token[1:])} {
			if _, status := ask[any](t, http.MethodGet, page+"api/v1/"+path, "", headers...); status != http.StatusUnauthorized {
				t.Errorf("%s with %q: %d", path, headers, status)
			}
		}
	}
	in, status := ask[struct{ Session string }](t, http.MethodPost, page+"api/v1/login", "", bearer(token)...)
	if status != http.StatusOK {
		t.Fatalf("login: %d", status)
	}
	if _, status := ask[any](t, http.MethodPost, page+"api/v1/login", "", bearer(token)...); status != http.StatusUnauthorized {
		t.Errorf("the link works twice: %d", status)
	}
	ring, status := ask[ringSeen](t, http.MethodGet, page+"api/v1/ring", "", bearer(in.Session)...)
	if status != http.StatusOK || len(ring.Processes) != 1 {
		t.Errorf("%d: %+v", status, ring)
	}
	revocation := &chordv1.RevokeRequest{Revocation: &chordv1.Revocation{Name: "operator:eva"}}
	if _, err := chordv1.NewAccessServiceClient(eva).Revoke(t.Context(), revocation); err != nil {
		t.Logf("%v: she has ended her own connection", err)
	}
	if _, status := ask[any](t, http.MethodGet, page+"api/v1/ring", "", bearer(in.Session)...); status != http.StatusUnauthorized {
		t.Errorf("revoked: %d", status)
	}
}
