package program

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/feed"
)

type announced struct {
	*owner
	unusedMethods
	keys []string
}

// unusedMethods completes a contract.OwnerTag. The extra level of embedding lets the methods of owner take precedence.
type unusedMethods struct{ contract.OwnerTag }

var _ contract.OwnerTag = (*announced)(nil)

func (*announced) Events() *feed.Events { return nil }

func (a *announced) ReadAhead(n int, keyAt func(i int) []byte) {
	for i := range n {
		a.keys = append(a.keys, string(keyAt(i)))
	}
}

func TestKeysAreAnnouncedBeforeTheyAreRead(t *testing.T) {
	tag := &announced{owner: newOwner(t, Config{})}
	tag.onGet = func(key []byte) error {
		if !slices.Contains(tag.keys, string(key)) {
			t.Errorf("%q is not among %q", key, tag.keys)
		}
		return nil
	}
	p := steps(command("HSET {t}a f v"), command("GET {t}b"), Step{Kind: Part, Name: "mget", Args: words("{t}c")},
		eval("return redis.call('get', KEYS[1])", "{t}d", ""))
	if _, err := tag.Run(tag, [][]byte{p.Encode()}); err != nil || tag.gets != 4 || len(tag.keys) != 4 {
		t.Errorf("read %d keys and announced %q: %v", tag.gets, tag.keys, err)
	}
}
