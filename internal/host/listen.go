package host

import (
	"fmt"
	"net"

	"github.com/chordkv/chord/internal/base/network"
)

// ListenError says that an address cannot be bound.
type ListenError struct {
	Setting string // the flag of chordd that has the address: listen, gossip or admin
	Addr    string
	Err     error
}

// Error implements error.
func (e *ListenError) Error() string { return fmt.Sprintf("%s: %v", e.Setting, e.Err) }

// Unwrap returns what the operating system has said.
func (e *ListenError) Unwrap() error { return e.Err }

// listen binds the address of a setting.
func listen(setting, addr string) (net.Listener, error) {
	l, err := network.Listen("tcp", addr)
	if err != nil {
		return nil, &ListenError{Setting: setting, Addr: addr, Err: err}
	}
	return l, nil
}
