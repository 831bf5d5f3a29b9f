package doors_test

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/chordkv/chord/tools/doors/servers"
)

// TestTraefik checks that Traefik's Redis provider finds new routes. It enables keyspace notifications only when it
// starts, and reloads its routes only after a notification or a disconnect.
func TestTraefik(t *testing.T) {
	if _, err := exec.LookPath("traefik"); err != nil {
		t.Skip("traefik is not installed")
	}
	ring := startRestartableRing(t)
	master, others := waitOwnerNamed(t, ring)
	add := func(route string) {
		setInBoth(t, others[1], "traefik/http/routers/"+route+"/service", "noop@internal")
		setInBoth(t, others[1], "traefik/http/routers/"+route+"/rule", "Path(`/"+route+"`)")
	}
	add("first")
	proxies := map[string]string{}
	for name, options := range map[string][]string{
		"on the master":     {"endpoints=" + master.Resp},
		"on another server": {"endpoints=" + others[0].Resp},
		"with Sentinel":     {"endpoints=" + strings.Join([]string{master.Sentinel, others[0].Sentinel, others[1].Sentinel}, ","), "sentinel.mastername=jobs", "db=2"},
	} {
		p, addr, err := servers.Traefik(folder(t), options...)
		must(t, err)
		t.Cleanup(func() {
			if p.Kill(); t.Failed() {
				t.Logf("log of Traefik %s:\n%s", name, p.Output())
			}
		})
		proxies[name] = addr
	}
	wantRoute := func(route, except string) {
		for name, addr := range proxies {
			if name == except {
				continue
			}
			eventually(t, func() error {
				r, err := http.Get("http://" + addr + "/" + route)
				if err != nil {
					return err
				}
				defer r.Body.Close()
				if r.StatusCode != http.StatusTeapot { // the response of noop@internal
					return fmt.Errorf("%s: /%s has the status %s", name, route, r.Status)
				}
				return nil
			})
		}
	}
	// A reconnect may reveal the first route of a phase, so that only the second needs a notification.
	check := func(phase, except string) {
		for _, route := range []string{phase + "1", phase + "2"} {
			add(route)
			wantRoute(route, except)
		}
	}
	wantRoute("first", "")
	check("healthy", "")
	master.Kill()
	check("killed", "on the master")
	restart(t, master, ring)
	check("returned", "")
}
