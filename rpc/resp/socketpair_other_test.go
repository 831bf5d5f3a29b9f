//go:build !unix

package resp

import (
	"net"
	"testing"
)

func socketPair(t *testing.T) (ends [2]*net.UnixConn) {
	t.Skip("this system has no socket pairs")
	return ends
}
