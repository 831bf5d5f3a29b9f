package freeport_test

import (
	"net"
	"testing"

	"github.com/chordkv/chord/internal/testutil/freeport"
)

// An address is reserved until its test ends, even if nothing listens on it. After that it can be reused.
func TestAddressesBelongToTheirTest(t *testing.T) {
	for range 3 {
		t.Run("", func(t *testing.T) {
			had := make(map[string]bool)
			for range 120 { // more than one block holds
				addr := freeport.Take(t)
				if had[addr] {
					t.Fatalf("%s was given twice", addr)
				}
				had[addr] = true
				l, err := net.Listen("tcp", addr)
				if err != nil {
					t.Fatal(err)
				}
				l.Close()
			}
		})
	}
}
