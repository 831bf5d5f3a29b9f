package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	netrpc "net/rpc"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/chunk"
)

// localClientVariable has the path of chord if this process is a localClient.
const localClientVariable = "E2E_LOCAL_CLIENT"

// localClient is a Go program on a friend's machine, which also runs chord there. It has its own process group, so that
// it can sleep and crash with that machine.
type localClient struct {
	group int
	calls *netrpc.Client
}

func startLocalClient(f *friend) *localClient {
	program, err := os.Executable()
	if err != nil {
		f.t.Fatal(err)
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		f.t.Fatal(err)
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "client"), os.NewFile(uintptr(pair[1]), "test")
	defer theirs.Close()
	cmd := f.command(f.t.Context(), program, "-test.run", "^TestLocalClient$")
	cmd.Env = append(cmd.Env, localClientVariable+"="+binDir+"/chord", "TMPDIR="+f.home)
	cmd.Stdin, cmd.Stderr, cmd.SysProcAttr = theirs, os.Stderr, &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Start(); err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = cmd.Wait() }) // it is always killed
	return &localClient{group: cmd.Process.Pid, calls: netrpc.NewClient(ours)}
}

func (c *localClient) signal(s syscall.Signal) error { return syscall.Kill(-c.group, s) }

func (c *localClient) do(op node.Op) (node.Result, error) {
	r, err := c.call("LocalService.Do", LocalOp{op.Kind, op.Key, op.Value})
	return node.Result{Found: r.Found, Manifest: r.Manifest, Offline: r.Offline, Value: r.Value, Version: r.Version}, err
}

// upload stores a chunked value. It also returns the version that the manifest has replaced, unless the peer is offline.
func (c *localClient) upload(key string, value []byte) (_ node.Result, replaced node.Version, _ error) {
	r, err := c.call("LocalService.Upload", LocalOp{Key: []byte(key), Value: value})
	return node.Result{Offline: r.Offline, Version: r.Version}, r.Replaced, err
}

func (c *localClient) call(method string, op LocalOp) (r LocalResult, _ error) {
	switch err := c.calls.Call(method, op, &r); {
	case err != nil:
		return LocalResult{}, fmt.Errorf("%w: %w", node.ErrUnknown, err)
	case r.Unknown:
		return LocalResult{}, fmt.Errorf("%w: %s", node.ErrUnknown, r.Err)
	case r.Err != "":
		return LocalResult{}, errors.New(r.Err)
	}
	return r, nil
}

// chord runs the command line. If the client is killed meanwhile, the exit code is -1.
func (c *localClient) chord(args ...string) output {
	var out LocalOutput
	if err := c.calls.Call("LocalService.Chord", args, &out); err != nil {
		return output{stderr: err.Error(), code: -1}
	}
	return output{out.Stdout, out.Stderr, out.Code}
}

// TestLocalClient is the main function of a localClient. It serves the test that has started it.
func TestLocalClient(t *testing.T) {
	program := os.Getenv(localClientVariable)
	if program == "" {
		t.Skip("only other tests run this one")
	}
	conn, err := net.FileConn(os.Stdin)
	if err != nil {
		t.Fatal(err)
	}
	server := netrpc.NewServer()
	if err := server.Register(&LocalService{program: program}); err != nil {
		t.Fatal(err)
	}
	server.ServeConn(conn)
}

// LocalService and its messages are exported because net/rpc requires that.
type (
	LocalService struct {
		program string

		mu      sync.Mutex
		servers []string
		client  *rpc.Client
	}
	LocalOp struct {
		Kind       node.Kind
		Key, Value []byte
	}
	LocalResult struct {
		Found, Manifest, Offline, Unknown bool
		Value                             []byte
		Version, Replaced                 node.Version
		Err                               string
	}
	LocalOutput struct {
		Stdout, Stderr string
		Code           int
	}
)

// connect returns a client with the default settings. It is replaced only if the peer's address has changed.
func (s *LocalService) connect() (*rpc.Client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	login, err := access.Choose("./chord-data")
	if err != nil || s.client != nil && slices.Equal(login.Servers, s.servers) {
		return s.client, err
	}
	cfg := rpc.DefaultClientConfig(login.Servers...)
	cfg.Access = login.Pass()
	client, err := rpc.NewClient(cfg)
	if err != nil {
		return nil, err
	}
	if s.client != nil {
		s.client.Close()
	}
	s.servers, s.client = login.Servers, client
	return client, nil
}

func (s *LocalService) Do(op LocalOp, result *LocalResult) error {
	var r node.Result
	client, err := s.connect()
	if err == nil {
		r, err = client.Do(context.Background(), node.Op{Kind: op.Kind, Key: op.Key, Value: op.Value})
	}
	*result = LocalResult{Found: r.Found, Manifest: r.Manifest, Offline: r.Offline, Value: r.Value, Version: r.Version}
	if err != nil {
		result.Err, result.Unknown = err.Error(), errors.Is(err, node.ErrUnknown)
	}
	return nil
}

// manifestWatcher notes the version on which an upload makes its manifest conditional.
type manifestWatcher struct {
	*rpc.Client
	expected node.Version
}

func (w *manifestWatcher) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind == node.OpManifest {
		w.expected = op.Version
	}
	return w.Client.Do(ctx, op)
}

func (s *LocalService) Upload(op LocalOp, result *LocalResult) error {
	client, err := s.connect()
	if err != nil {
		result.Err = err.Error()
		return nil
	}
	ring := &manifestWatcher{Client: client}
	u, err := chunk.Upload(context.Background(), ring, op.Key, bytes.NewReader(op.Value), int64(len(op.Value)), chunk.Options{})
	if err != nil {
		result.Err, result.Unknown = err.Error(), true
		return nil
	}
	if *result = (LocalResult{Offline: u.Result.Offline, Version: u.Result.Version}); !result.Offline {
		result.Replaced = ring.expected
	}
	return nil
}

func (s *LocalService) Chord(args []string, out *LocalOutput) error {
	var stdout, stderr strings.Builder
	cmd := exec.Command(s.program, args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		return err
	}
	*out = LocalOutput{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
	return nil
}
