package network

import (
	"encoding/hex"
	"errors"
	"strings"
)

// guestSuffix ends the address of a guest. RFC 6761 reserves the domain, so no real host has such a name.
const guestSuffix = ".guest.invalid:7400"

// ErrGuest is the error of an attempt to connect directly to a guest. Connect through a server of its ring instead.
var ErrGuest = errors.New("the peer accepts no connections, and can be reached only through another server of its ring")

// GuestAddr returns the address that the server with this ID has while it accepts no connections. The address is only a
// name, so it survives a move to another network or relay. It uses only bytes that a server keeps when it chooses its
// final ID.
func GuestAddr(id [16]byte) string { return hex.EncodeToString(id[:6]) + guestSuffix }

// IsGuest reports whether addr has the form of a GuestAddr.
func IsGuest(addr string) bool { return strings.HasSuffix(addr, guestSuffix) }
