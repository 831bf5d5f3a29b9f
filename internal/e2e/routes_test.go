package e2e

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/released"
)

// TestReleasedRoutes checks that each released HTTP route responds with its released status. The server does not run
// with --dev, so it refuses the routes that change something. An unknown route would get 404.
func TestReleasedRoutes(t *testing.T) {
	quickTier(t)
	t.Parallel()
	d := newChordd(t, "server", "--vnodes", "2")
	d.start()
	waitRecovered(t, []*chordd{d})
	mustChord(t, "put", "hello", "world", "--server", d.listen)
	var ring struct{ Processes []struct{ ID string } }
	eventually(t, 20*time.Second, "listed by the dashboard", func() error {
		page, err := d.get("/api/v1/ring")
		if err != nil {
			return err
		}
		if err := json.Unmarshal([]byte(page), &ring); err != nil || len(ring.Processes) == 0 {
			return fmt.Errorf("no server in %s: %v", page, err)
		}
		return nil
	})
	fill := strings.NewReplacer("{id}", ring.Processes[0].ID, "{key}", base64.RawURLEncoding.EncodeToString([]byte("hello")))

	client := http.Client{Timeout: patience(10 * time.Second), Transport: &http.Transport{DisableKeepAlives: true}}
	for _, route := range released.List(t, "routes") {
		fields := strings.Fields(route)
		method, path, want := fields[0], fields[1], fields[2]
		req, err := http.NewRequest(method, "http://"+d.admin+fill.Replace(path), nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if strconv.Itoa(resp.StatusCode) != want {
			t.Errorf("%s %s: got %s, want %s", method, path, resp.Status, want)
		}
	}
}
