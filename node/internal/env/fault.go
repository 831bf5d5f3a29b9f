package env

import (
	"errors"

	"github.com/chordkv/chord/node/kv"
)

// A copy uses the stores of two servers, and their errors look alike. An operator needs to know which disk has failed.

// peerStoreError is a storage error in the response of another server.
type peerStoreError struct {
	error
	addr string
}

func (e peerStoreError) Unwrap() error { return e.error }

func isStoreError(err error) bool {
	return errors.Is(err, kv.ErrStore) || errors.Is(err, kv.ErrCorrupt)
}

// FromPeer attributes err to the server at addr, if it is a storage error.
func FromPeer(addr string, err error) error {
	if !isStoreError(err) {
		return err
	}
	return peerStoreError{err, addr}
}

// AtFault returns the address of the server whose store has caused err, or "" if err is not a storage error.
func (e *Env) AtFault(err error) string {
	var remote peerStoreError
	switch {
	case errors.As(err, &remote):
		return remote.addr
	case isStoreError(err):
		return e.Address
	}
	return ""
}
