package host

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/input/plaintext"
	"github.com/chordkv/chord/rpc/door"
)

// maxPassword keeps a login well below door.MaxUnauthenticated.
const maxPassword = 1024

// respPassword reads the password for Redis clients. It returns nil if there is none.
func (c Config) respPassword() (*door.Password, error) {
	if c.RespPasswordFile == "" {
		return nil, nil
	}
	text, err := readPassword(c.RespPasswordFile)
	if err != nil {
		return nil, fmt.Errorf("resp-password-file: %w", err)
	}
	return door.NewPassword(text), nil
}

// readPassword returns the only line of a file, without its line ending. Spaces are part of the password.
func readPassword(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, 4*maxPassword))
	if err != nil {
		return "", err
	}
	if text, err = plaintext.Decode(text); err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	switch password := strings.TrimRight(string(text), "\r\n"); {
	case strings.TrimSpace(password) == "":
		return "", fmt.Errorf("%s is empty; it must contain the password", name)
	case strings.ContainsAny(password, "\r\n"):
		return "", fmt.Errorf("%s has several lines; it must contain only the password", name)
	case len(password) > maxPassword:
		return "", fmt.Errorf("the password in %s is longer than %d bytes", name, maxPassword)
	default:
		return password, nil
	}
}

// hasPassword reports whether the listener of a setting accepts the plain password.
func (c Config) hasPassword(setting string) bool {
	return c.RespPasswordFile != "" && setting != frontend.Memcached
}

// warnOfPassword logs that a listener accepts the password in plaintext, if it does.
func (d *doors) warnOfPassword(at *Door) {
	if d.cfg.hasPassword(at.Setting) {
		d.log.Warn().Str("part", at.Setting).Str("addr", at.Addr).
			Msg("--resp-password-file: the password and the data of Redis clients travel unencrypted; use this port only on a private network")
	}
}

// secure adds TLS to a door's listener where the ring requires it. On loopback, tokens are enough.
func (d *doors) secure(l net.Listener, at *Door) net.Listener {
	guard := d.guard
	host, _, _ := address.Split(at.Addr)
	switch {
	case guard == nil:
		return l
	case d.cfg.hasPassword(at.Setting):
		return frontend.OptionalTLS(l.(*net.TCPListener), guard.Certificates().Server())
	case address.IsLoopback(host):
		return l
	}
	return frontend.TLS(l, guard.Certificates().Server())
}
