package host

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc/access"
)

// The steps of docs/peer-reference.md for a stolen machine. The peer with the new secret has joined through the other one,
// and must admit that peer although it has no quorum without it. The stolen peer runs at its old address.
func TestStolenPeer(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		w := &examinedRing{t: t}
		var cfg [3]Config
		for i, ip := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"} {
			cfg[i] = newLaptop(t, ip).cfg
			cfg[i].Insecure, cfg[i].Sync = false, "always"
		}
		join := func(i, through int) *examinedServer {
			kept, err := access.ReadFile(cfg[through].Data)
			mustSucceed(t, err)
			token, err := access.NewKeys(kept.Secrets).NewToken(access.Grant{Role: access.Process}, time.Now(), time.Hour)
			mustSucceed(t, err)
			cfg[i].Join, cfg[i].Token = []string{cfg[through].Listen}, token.Text()
			return w.start(cfg[i], byte(i+1))
		}
		do := func(p *examinedServer, kind node.Kind, value string) (string, error) {
			op := node.Op{Kind: kind, Key: []byte("k")}
			if kind == node.OpPut {
				op.Value = []byte(value)
			}
			r, err := p.core.Do(t.Context(), op)
			return string(r.Value), err
		}
		first, second, stolen := w.start(cfg[0], 1), join(1, 0), join(2, 0)
		time.Sleep(10 * time.Second)
		_, err := do(first, node.OpPut, "v")
		mustSucceed(t, err)
		for _, p := range []*examinedServer{stolen, first, second} {
			p.crash()
		}

		for _, c := range cfg[:2] { // as "chordd secret --replace" does
			secrets := []access.Secret{access.NewSecret()}
			replaced := access.File{Secrets: secrets, Names: access.NewKeys(secrets).Names(), Replaced: time.Now().UTC().Truncate(time.Second)}
			mustSucceed(t, store.KeepStopped(c.Data, access.FileName, replaced.Encode()))
		}
		cfg[1].Token = ""
		w.start(cfg[1], 2)
		time.Sleep(5 * time.Second)
		first, stolen = join(0, 1), w.start(cfg[2], 3)
		time.Sleep(30 * time.Second)
		if _, err := do(stolen, node.OpPut, "stolen"); err == nil {
			t.Error("the stolen peer can still write")
		}
		if got, err := do(first, node.OpGet, ""); got != "v" {
			t.Errorf("got %q (error: %v), want the old value", got, err)
		}
	})
}
