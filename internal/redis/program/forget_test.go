package program

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/node"
)

// forgetful is an owner that records the calls of Forget.
type forgetful struct {
	*announced
	forgotten map[string]bool
}

func (f *forgetful) Forget(key []byte)      { f.forgotten[string(key)] = true }
func (*forgetful) KeepsDeletes([]byte) bool { return false }
func (*forgetful) Writer(int) uint64        { return 0 }

// A batch that stops charging for the values that it has deleted tells the owner, which still holds them.
func TestOwnerLearnsOfShedValues(t *testing.T) {
	tag := &forgetful{&announced{owner: newOwner(t, Config{})}, make(map[string]bool)}
	var p Program
	for i := range 2 * manyKeys {
		key := fmt.Sprint("{t}", i)
		tag.records[key] = node.Result{Found: true, Value: []byte("v"), Size: 1}
		p.Steps = append(p.Steps, command("del "+key))
	}
	if _, err := tag.Run(tag, [][]byte{p.Encode()}); err != nil || len(tag.forgotten) != manyKeys {
		t.Errorf("the owner may forget %d values, want %d: %v", len(tag.forgotten), manyKeys, err)
	}
}
