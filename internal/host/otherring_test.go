package host

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
)

// An encrypted ring notices a second ring at a member's address. The second ring notices the first only if it has the
// same secret. The test also checks that the record of losses may pass between encrypted servers.
func TestSecondEncryptedRing(t *testing.T) {
	for _, sameSecret := range testtier.Pick([]bool{true}, []bool{true, false}) {
		memnet.Run(t, fmt.Sprint(sameSecret), func(t *testing.T) {
			w, one := &examinedRing{t: t}, inMemory()
			one.Listen, one.TLS, one.SecretFile = "127.0.0.1:7400", TLSOn, filepath.Join(t.TempDir(), "secret")
			write(t, one.SecretFile, access.NewSecret().Hex())
			two := one
			two.Listen, two.Join = "127.0.0.1:7410", []string{one.Listen}
			first, survivor := w.start(one, 1), w.start(two, 2)
			first.losses.Ledger.Add(new(chordv1.ForcedElection))
			time.Sleep(11 * time.Second)
			if len(survivor.losses.Open()) != 1 {
				t.Error("the loss has not reached the other server")
			}
			first.crash()
			if !sameSecret {
				write(t, one.SecretFile, access.NewSecret().Hex())
			}
			second := w.start(one, 3)
			time.Sleep(40 * time.Second)
			if len(survivor.otherRing.troubles()) != 1 {
				t.Error("the original ring reports nothing")
			}
			if got := len(second.otherRing.troubles()) == 1; got != sameSecret {
				t.Errorf("the second ring reports the contact: got %v, want %v", got, sameSecret)
			}
			second.crash()
			time.Sleep(otherRingAge + time.Second)
			if got := survivor.otherRing.troubles(); len(got) > 0 {
				t.Errorf("got %v after the second ring has stopped", got)
			}
		})
	}
}
