package realrun

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// ports are the four consecutive loopback ports of a host. chordsim listens on the first, which keeps other runs away
// even while the host's server is down. The others are for RPCs, gossip and the admin pages.
type ports struct{ net.Listener }

// reservePorts stays below the ephemeral range, where any outgoing connection could take a port.
func reservePorts() (ports, error) {
	const lowest, blocks = 12000, 2000
	for _, block := range rand.Perm(blocks) {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", lowest+4*block))
		if err != nil {
			continue
		}
		if p := (ports{l}); p.free() {
			return p, nil
		}
		l.Close()
	}
	return ports{}, errors.New("no free ports on 127.0.0.1")
}

func (p ports) free() bool {
	for offset := 1; offset < 4; offset++ {
		l, err := net.Listen("tcp", p.addr(offset))
		if err != nil {
			return false
		}
		l.Close()
	}
	return true
}

func (p ports) addr(offset int) string {
	return fmt.Sprint("127.0.0.1:", p.Addr().(*net.TCPAddr).Port+offset)
}
func (p ports) rpc() string   { return p.addr(1) }
func (p ports) admin() string { return p.addr(3) }

// server is one chordd process.
type server struct {
	ports
	host int
	cmd  *exec.Cmd
	conn *grpc.ClientConn
	log  bytes.Buffer // may be read once life has ended

	life                     context.Context // ends when the process has exited
	joined, paused, stopping atomic.Bool
	rpcs                     atomic.Pointer[rpcCounts] // of the last scrape
}

// launch starts the process.
func (s *server) launch(chordd string, args []string) error {
	s.cmd = exec.Command(chordd, append(args, "--listen="+s.rpc(), "--admin="+s.admin())...)
	// The user's settings could change the results, or make the server join another ring.
	s.cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CHORDD_") })
	s.cmd.Stderr, s.cmd.SysProcAttr = &s.log, endsWithParent()
	if err := s.cmd.Start(); err != nil {
		return err
	}
	var end context.CancelCauseFunc
	s.life, end = context.WithCancelCause(context.Background())
	go func() {
		_ = s.cmd.Wait() // ProcessState has the outcome
		if s.stopping.Load() {
			end(nil)
			return
		}
		log := strings.TrimSpace(s.log.String())
		end(fmt.Errorf("server %d %w (%v): %s", s.host, errExited, s.cmd.ProcessState, log[strings.LastIndexByte(log, '\n')+1:]))
	}()
	return nil
}

// errExited is the cause of server.life if the scenario did not stop the server.
var errExited = errors.New("exited unexpectedly")

func (s *server) signal(sig os.Signal) { _ = s.cmd.Process.Signal(sig) } // fails only if the process has exited

func (s *server) stop(sig os.Signal) {
	s.stopping.Store(true)
	s.signal(sig)
}

func (s *server) running() bool { return !s.stopping.Load() && s.life.Err() == nil }

// get fetches a page from the admin port.
func (s *server) get(path string) (string, error) {
	client := http.Client{Timeout: 5 * time.Second}
	response, err := client.Get("http://" + s.admin() + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(body))
	}
	return string(body), err
}

// await polls a health check until it passes.
func (s *server) await(ctx context.Context, path string) error {
	// Bound: ctx, and the life of the process.
	for {
		_, err := s.get(path)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("server %d is not ready (%v): %w", s.host, err, ctx.Err())
		case <-s.life.Done():
			return context.Cause(s.life)
		case <-time.After(200 * time.Millisecond):
		}
	}
}

var requestsMetric = regexp.MustCompile(`chord_rpc_requests_total\{.*method="\w+/(\w+)".*\} (\S+)`)

// scrape updates rpcs. If the server cannot respond, the previous counts remain.
func (s *server) scrape() {
	if !s.running() || s.paused.Load() {
		return
	}
	page, err := s.get("/metrics")
	if err != nil {
		return
	}
	counts := rpcCounts{}
	for _, match := range requestsMetric.FindAllStringSubmatch(page, -1) {
		n, _ := strconv.ParseFloat(match[2], 64) // the value of a metric is always a number
		counts[match[1]] += n
	}
	s.rpcs.Store(&counts)
}
