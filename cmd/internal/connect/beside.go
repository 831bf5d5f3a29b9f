package connect

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/cli"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

const (
	// dataVariable is the environment variable of chordd --data.
	dataVariable = "CHORDD_DATA"
	// probeTime limits the check for a server at the default address.
	probeTime = 2 * time.Second
)

// chooseBeside chooses the encrypted server that runs in the working directory. A server at the default address takes
// precedence, because the data directory may be left over from another ring.
func (t Target) chooseBeside(console *cli.Console) Choice {
	usual := Choice{Addrs: t.Addrs}
	dir := dirBeside(console)
	if _, err := os.Stat(filepath.Join(dir, access.FileName)); errors.Is(err, fs.ErrNotExist) {
		return usual
	}
	login, err := (&Installed{Data: dir}).login()
	if err != nil {
		usual.IfUnreachable = hintUnread("ring secret in "+dir, err)
		usual.IfRefused = usual.IfUnreachable
		return usual
	}
	if len(login.Servers) == 0 {
		return usual
	}
	addr := preferLoopback(login.Servers[0], dir, login)
	local := isLocal(addr) // a directory that was copied from another machine must not redirect commands there
	shadowed := otherServerAt(t.Addrs[0], addr)
	if !local || shadowed {
		return usual
	}
	hint := fmt.Sprintf("%s belongs to this server. Start it with its usual command, or choose another server with --server.", dir)
	return Choice{Addrs: []string{addr}, Login: login, IfUnreachable: hint}
}

func dirBeside(console *cli.Console) string {
	dir, _ := console.LookupEnv(dataVariable)
	return cmp.Or(dir, defaultData)
}

// loginBeside returns the credentials of the server in the working directory, if that server remembers all the named
// addresses as members of its ring. The commands that doctor prints name such addresses. Otherwise it returns nil.
func (t Target) loginBeside(console *cli.Console) *access.Context {
	dir := dirBeside(console)
	login, err := (&Installed{Data: dir}).login()
	if err != nil || login == nil {
		return nil
	}
	members := append(readIdentity(dir).Peers, login.Servers...)
	outsider := func(addr string) bool { return !slices.Contains(members, addr) }
	if slices.ContainsFunc(t.Addrs, outsider) && len(login.Servers) > 0 {
		// The directory has only the address on which the server listens, which need not be the one that it advertises.
		members = append(members, askSelf(login.Servers[0], login).GetAddr())
	}
	if slices.ContainsFunc(t.Addrs, outsider) {
		return nil
	}
	return login
}

// preferLoopback returns the loopback address with the port of addr if the server of a data directory responds there, and
// otherwise addr. A peer with --work-offline listens on both, because its machine may lose addr. login may be nil.
func preferLoopback(addr, dir string, login *access.Context) string {
	id := readIdentity(dir).Process
	if IsLoopback(addr) || id == "" {
		return addr
	}
	_, port, _ := net.SplitHostPort(addr)
	loopback := net.JoinHostPort("127.0.0.1", port)
	if self := askSelf(loopback, login); hex.EncodeToString(self.GetId()) != id {
		return addr
	}
	return loopback
}

// askSelf returns the ID and the advertised address of the server at addr, or nil if it does not respond. login may be nil.
func askSelf(addr string, login *access.Context) *chordv1.Process {
	var pass *access.Pass
	if login != nil {
		pass = login.Token.Pass()
	}
	conn, err := rpc.NewConn(addr, rpc.WithPass(pass)...)
	if err != nil {
		return nil
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), probeTime)
	defer cancel()
	hello, _ := chordv1.NewRingServiceClient(conn).Hello(ctx, &chordv1.HelloRequest{Protocol: 1}) // nil after an error
	return hello.GetSelf()
}

// identity is the part of a data directory's chord.json that clients use.
type identity struct {
	Process string // in hexadecimal
	Peers   []string
}

// readIdentity returns the zero identity if the file cannot be read, because the file only saves the user some flags.
func readIdentity(dir string) (saved identity) {
	if text, err := os.ReadFile(filepath.Join(dir, "chord.json")); err == nil {
		_ = json.Unmarshal(text, &saved) // see above
	}
	return saved
}

// isLocal reports whether the host of addr is this machine.
func isLocal(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	l, err := network.Listen("tcp", net.JoinHostPort(host, "0"))
	if err == nil {
		_ = l.Close() // it was never used
	}
	return err == nil
}

// otherServerAt reports whether addr leads to anything other than the encrypted server whose address is own.
func otherServerAt(addr, own string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), probeTime)
	defer cancel()
	if addr == own {
		return rpc.SpeaksPlaintext(ctx, addr)
	}
	conn, err := network.Dial(ctx, "tcp", addr)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return !errors.Is(err, platform.ECONNREFUSED)
}
