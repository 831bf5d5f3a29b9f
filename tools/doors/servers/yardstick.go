package servers

import (
	"net"
	"path/filepath"
)

// Redis starts a redis-server that listens only on a Unix socket in dir, and returns the socket's path. The path is
// limited to about 100 bytes.
func Redis(dir string) (*Process, string, error) { return redis("redis-server", dir, "no") }

// Valkey is like [Redis], but starts a valkey-server.
func Valkey(dir string) (*Process, string, error) { return redis("valkey-server", dir, "no") }

// Redis8 is like [Redis], but starts redis8-server, which is the name that .ci/run gives to Redis 8.
func Redis8(dir string) (*Process, string, error) { return redis("redis8-server", dir, "no") }

// RedisFromLog is like [Redis], but the server loads the append-only file that an earlier one has left in dir.
func RedisFromLog(dir string) (*Process, string, error) { return redis("redis-server", dir, "yes") }

func redis(program, dir, appendOnly string) (*Process, string, error) {
	socket := filepath.Join(dir, "redis.sock")
	p, err := start(dir, program, "--port", "0", "--unixsocket", socket, "--save", "", "--dir", dir, "--appendonly", appendOnly)
	return listening(p, socket, err)
}

// DurableValkey starts a valkey-server that syncs every write, and returns its loopback address.
func DurableValkey(dir string, args ...string) (*Process, string, error) {
	// Valkey cannot choose a free port itself. It exits if another program takes this one first.
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, "", err
	}
	l.Close()
	addr, socket := l.Addr().String(), filepath.Join(dir, "redis.sock")
	host, port, _ := net.SplitHostPort(addr) // a listener's address is valid
	p, err := start(dir, "valkey-server", append([]string{
		"--bind", host, "--port", port, "--unixsocket", socket, "--save", "", "--dir", dir,
		"--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0",
	}, args...)...)
	p, _, err = listening(p, socket, err)
	return p, addr, err
}

// Memcached starts a memcached that listens only on a Unix socket in dir, and returns the socket's path.
func Memcached(dir string) (*Process, string, error) {
	socket := filepath.Join(dir, "memcached.sock")
	p, err := start(dir, "memcached", "-s", socket, "-m", "256", "-R", "1000", "-u", "root") // -u is ignored unless run as root
	return listening(p, socket, err)
}

// listening waits until a newly started process accepts connections on its socket. If err is not nil, it returns err.
func listening(p *Process, socket string, err error) (*Process, string, error) {
	if err != nil {
		return nil, "", err
	}
	err = p.until(func() error {
		c, err := net.Dial("unix", socket)
		if err == nil {
			c.Close()
		}
		return err
	})
	if err != nil {
		p.Kill()
		return nil, "", err
	}
	return p, socket, nil
}
