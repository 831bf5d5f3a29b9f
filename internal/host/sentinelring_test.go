package host

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

func withSentinel(cfg *Config) {
	cfg.RespSingle, cfg.RespSentinel = address.ShiftPort(cfg.Listen, 4), address.ShiftPort(cfg.Listen, 5)
}

// askRedis sends one command on a new connection. It returns "" if the port is closed.
func askRedis(t *testing.T, addr string, args ...any) string {
	t.Helper()
	c, err := network.Dial(t.Context(), "tcp", addr)
	if err != nil {
		return ""
	}
	defer c.Close()
	return newRedisClient(t, c).do(args...)
}

// awaitReply repeats a command until its reply matches a regular expression.
func awaitReply(t *testing.T, addr, want string, args ...any) {
	t.Helper()
	pattern := regexp.MustCompile(want)
	eventually(t, func() error {
		if got := askRedis(t, addr, args...); !pattern.MatchString(got) {
			return fmt.Errorf("%v at %s: got %q, want %q", args, addr, got, want)
		}
		return nil
	})
}

func namedMaster(t *testing.T, sentinel string) string {
	return strings.Replace(askRedis(t, sentinel, "SENTINEL", "get-master-addr-by-name", "mymaster"), " ", ":", 1)
}

// awaitMaster waits until the Sentinels of some servers name one of those servers, and returns its index.
func awaitMaster(t *testing.T, servers ...*examinedServer) (master int) {
	t.Helper()
	eventually(t, func() error {
		owners, err := servers[0].directory.Owners(t.Context(), 0)
		if err != nil {
			return err
		}
		master = slices.IndexFunc(servers, func(p *examinedServer) bool { return p.cfg.Listen == owners[0] })
		for _, p := range servers {
			if named := namedMaster(t, p.cfg.RespSentinel); master < 0 || named != servers[master].cfg.RespSingle {
				return fmt.Errorf("%s names %q, but the owner is %s", p.cfg.RespSentinel, named, owners[0])
			}
		}
		return nil
	})
	return master
}

// multiplexer models how StackExchange.Redis 2 chooses its servers; see docs/decisions/0047-sentinel-replicas.md.
type multiplexer struct {
	t         *testing.T
	sentinel  string
	endpoints []string
	elected   string   // among endpoints
	abandoned []string // elected among earlier endpoints, and never demoted
}

// targets handles a Sentinel event or a reconnect. It returns the connections between which the client alternates.
func (m *multiplexer) targets() []string {
	if master := namedMaster(m.t, m.sentinel); !slices.Contains(m.endpoints, master) {
		if m.elected != "" {
			m.abandoned = append(m.abandoned, m.elected)
		}
		m.endpoints = []string{master}
		replicas := askRedis(m.t, m.sentinel, "SENTINEL", "replicas", "mymaster")
		for _, match := range regexp.MustCompile(`ip (\S+) port (\d+)`).FindAllStringSubmatch(replicas, -1) {
			m.endpoints = append(m.endpoints, match[1]+":"+match[2])
		}
	}
	unusable := func(addr string) bool {
		return !strings.Contains(askRedis(m.t, addr, "INFO", "replication"), "role:master")
	}
	targets := slices.DeleteFunc(slices.Clone(m.abandoned), unusable)
	if masters := slices.DeleteFunc(slices.Clone(m.endpoints), unusable); len(masters) > 0 {
		m.elected, targets = masters[0], append(targets, masters[0])
	}
	return targets
}

// StackExchange.Redis keeps the order of its commands only if it uses one connection. That must hold after the master
// has returned, whether the client has connected before or during the outage.
func TestStackExchangeModelUsesOneServer(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 3, withSentinel)
		master := awaitMaster(t, w.servers...)
		others := slices.Delete(slices.Clone(w.servers), master, master+1)
		sentinel := others[0].cfg.RespSentinel
		awaitReply(t, sentinel, "OK 3 usable", "SENTINEL", "ckquorum", "mymaster")
		var clients []*multiplexer
		check := func(when string) {
			clients = append(clients, &multiplexer{t: t, sentinel: sentinel})
			for i, c := range clients {
				if got := c.targets(); len(got) != 1 {
					t.Errorf("%s, client %d uses %v", when, i, got)
				}
			}
		}
		check("at the start")
		w.servers[master].crash()
		awaitMaster(t, others...)
		awaitReply(t, sentinel, "OK 2 usable", "SENTINEL", "ckquorum", "mymaster")
		check("during the outage")
		cfg := w.servers[master].cfg
		cfg.Join = []string{others[0].cfg.Listen}
		w.servers[master] = w.start(cfg, byte(master+1))
		w.awaitHealthy()
		if got := awaitMaster(t, w.servers...); got != master {
			t.Fatalf("the master is server %d, want %d", got, master)
		}
		check("after the return")
	})
}

// Clients and monitoring tools see mapped ports, a server that leaves, and a server that fails.
func TestRolesFollowTheRing(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 4, func(cfg *Config) {
			withSentinel(cfg)
			cfg.RespReplica = address.ShiftPort(cfg.Listen, 6)
			for _, addr := range []string{cfg.RespSingle, cfg.RespSentinel, cfg.RespReplica} {
				_, port, _ := address.Split(addr)
				cfg.RespAdvertisePorts = append(cfg.RespAdvertisePorts, fmt.Sprintf("%d=3%d", port, port))
			}
		})
		single, sentinel, replica := w.servers[0].cfg.RespSingle, w.servers[0].cfg.RespSentinel, w.servers[0].cfg.RespReplica
		awaitReply(t, sentinel, `port 374\d4 .* num-slaves 7 num-other-sentinels 3`, "SENTINEL", "master", "mymaster")
		awaitReply(t, sentinel, `port 37426 runid \w+ flags slave `, "SENTINEL", "replicas", "mymaster")
		awaitReply(t, single, `role:master\s+connected_slaves:2`, "INFO")
		awaitReply(t, single, `:1`, "WAIT", 1, 0)
		awaitReply(t, single, `OK`, "SET", "k", "v")
		awaitReply(t, replica, `^v$`, "GET", "k")
		awaitReply(t, replica, `role:slave\s+master_host:127.0.0.1\s+master_port:374\d4`, "INFO")
		awaitReply(t, replica, `slave 127.0.0.1 :374\d4 connected`, "ROLE")
		awaitReply(t, replica, `role replica`, "HELLO", 3)

		if err := w.servers[3].leaveForOperator(t.Context()); err != nil {
			t.Fatal(err)
		}
		awaitReply(t, sentinel, `num-slaves 5 num-other-sentinels 2`, "SENTINEL", "master", "mymaster")
		w.servers = w.servers[:3]
		w.awaitHealthy()
		awaitReply(t, single, `connected_slaves:2`, "INFO")

		w.servers[2].crash()
		awaitReply(t, single, `connected_slaves:1`, "INFO")
		awaitReply(t, sentinel, `port 37425 runid \w+ flags s_down,sentinel`, "SENTINEL", "sentinels", "mymaster")
		awaitReply(t, sentinel, `port 37426 runid \w+ flags s_down,slave`, "SENTINEL", "replicas", "mymaster")
		awaitReply(t, sentinel, `num-other-sentinels 2`, "SENTINEL", "master", "mymaster")
		w.servers[0].directory.Sentinel.Forget(w.servers[2].directory.Identity.String()) // as a restart does
		awaitReply(t, sentinel, `num-slaves 3 num-other-sentinels 2`, "SENTINEL", "master", "mymaster")
	})
}

// A healthy server that owns no keys must not look like a master that has lost its replicas, because that raises alerts.
func TestServerWithoutRangesHasReplicas(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 3, withSentinel)
		d := w.servers[0].directory
		await := func(want int) {
			eventually(t, func() error {
				if got := d.InSyncReplicas(); got != want || len(d.Replicas()) > 0 {
					return fmt.Errorf("got %d replicas and ranges on %v, want %d and no ranges", got, d.Replicas(), want)
				}
				return nil
			})
		}
		if err := d.Core.StepAside(t.Context()); err != nil {
			t.Fatal(err)
		}
		await(2)
		w.servers[1].crash()
		w.servers[2].crash()
		await(0)
	})
}
