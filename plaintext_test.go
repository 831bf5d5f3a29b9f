package chord_test

import (
	"net"
	"strings"
	"testing"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// A program opens no new ring to other machines in plaintext unless it asks for that. One that goes on with such a ring
// need not ask.
func TestPlaintextIsAskedFor(t *testing.T) { memnet.Bubble(t, testPlaintextIsAskedFor) }

func testPlaintextIsAskedFor(t *testing.T) {
	own := freeport.Take(t)
	_, port, _ := net.SplitHostPort(own)
	cfg := chord.Config{Listen: "0.0.0.0:" + port, Advertise: own, Data: t.TempDir()}
	_, err := chord.Start(t.Context(), cfg)
	if err == nil || !strings.Contains(err.Error(), "Config.Insecure") || !strings.Contains(err.Error(), "DialAs") {
		t.Fatalf("got %v, want an error that says how to ask", err)
	}
	cfg.Insecure = true
	r := start(t, cfg)
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	cfg.Insecure = false
	start(t, cfg)
}
