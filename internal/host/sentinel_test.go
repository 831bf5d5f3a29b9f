package host

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

func TestSentinelSettings(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"resp-sentinel: requires --resp-single":  func(c *Config) { c.RespSingle = Off },
		"resp-sentinel: requires gossip":         func(c *Config) { c.Gossip = Off },
		"is also the resp-single address":        func(c *Config) { c.RespSentinel = c.RespSingle },
		"use the same host for both":             func(c *Config) { c.RespSentinel, c.Insecure = ":26379", true },
		"resp-sentinel: :26379 is reachable":     func(c *Config) { c.RespSentinel = ":26379" },
		"resp-replica: requires --resp-sentinel": func(c *Config) { c.RespSentinel, c.RespReplica = "", "127.0.0.1:6480" },
		"its clients to --resp-replica":          func(c *Config) { c.RespSentinel, c.RespReplica = ":26379", "127.0.0.1:6480" },
		"must have the form PORT=PUBLIC":         func(c *Config) { c.RespAdvertisePorts = []string{"6479=70000"} },
		"must begin with the port of":            func(c *Config) { c.RespAdvertisePorts = []string{"30479=6479"} },
		"the port 6479 is listed twice":          func(c *Config) { c.RespAdvertisePorts = []string{"6479=1", "6479=2"} },
		`resp-sentinel-name: "a=16" must end`:    func(c *Config) { c.RespSentinelNames = []string{"a=16"} },
	} {
		cfg := inMemory()
		cfg.RespSingle, cfg.RespSentinel = "127.0.0.1:6479", "127.0.0.1:26379" // only validated, never bound
		change(&cfg)
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// With a password, clients may use TLS and may log in. They get the host name that the certificate covers.
//
// It runs in real time, because optional TLS needs real sockets.
func TestSentinelWithPasswordAndHostName(t *testing.T) {
	t.Parallel()
	p, doors := startAllDoors(t, func(cfg *Config) {
		cfg.Listen = freeport.Take(t)
		cfg.Advertise = strings.Replace(cfg.Listen, "127.0.0.1", "localhost", 1)
		cfg.RespSentinel, cfg.TLS, cfg.RespPasswordFile = "127.0.0.1:0", TLSOn, filepath.Join(t.TempDir(), "password")
		write(t, cfg.RespPasswordFile, "secret\n")
	})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(p.encryption.keys.Authorities())
	encrypted := func(setting string) *redisClient {
		return newRedisClient(t, tls.Client(visit(t, doors[setting]), &tls.Config{RootCAs: roots, ServerName: "localhost"}))
	}
	_, port, _ := net.SplitHostPort(doors[frontend.RespSingle].Addr)
	for _, c := range []*redisClient{encrypted(frontend.RespSentinel), newRedisClient(t, visit(t, doors[frontend.RespSentinel]))} {
		c.want("localhost "+port, "SENTINEL", "get-master-addr-by-name", "mymaster")
		c.want("+OK", "AUTH", "secret")
	}
	data := encrypted(frontend.RespSingle)
	data.want("+OK", "AUTH", "secret")
	data.want("-ERR unknown command", "SENTINEL", "masters") // StackExchange.Redis tells the two kinds of port apart by this
}

func TestSentinelNeedsAToken(t *testing.T) { memnet.Bubble(t, testSentinelNeedsAToken) }

func testSentinelNeedsAToken(t *testing.T) {
	p, doors := startAllDoors(t, func(cfg *Config) { cfg.RespSentinel, cfg.TLS = "127.0.0.1:0", TLSOn })
	c := newRedisClient(t, visit(t, doors[frontend.RespSentinel]))
	c.want("-NOAUTH", "SENTINEL", "masters")
	c.want("-NOAUTH", "SUBSCRIBE", "+switch-master")
	c.want("-NOAUTH", "HELLO", 3)
	c.want("-WRONGPASS", "AUTH", "secret")
	c.want("mode sentinel", "HELLO", 3, "AUTH", "default", tokenFor(t, p, "client:jobs db:16 write-all"))
	c.want("name mymaster", "SENTINEL", "masters")
}
