package door_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// lossyRing is a ring that loses what came together, or the answers to it: every third is lost, every third answer.
type lossyRing struct {
	*doortest.Process
	batched int // operations
}

func (f *lossyRing) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	f.batched += len(ops)
	answers := make([]node.Answer, len(ops))
	for i, op := range ops {
		answers[i] = node.Answer{Index: i, Err: node.ErrUnknown}
		if i%3 == 0 {
			continue
		}
		if r, err := f.Do(ctx, op); i%3 == 1 {
			answers[i].Result, answers[i].Err = r, err
		}
	}
	return answers
}

// What comes behind a write of unknown outcome waits until that is certain: nothing is lost, counted twice, or
// overtaken.
func TestPipelineKeepsOrder(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		f := &lossyRing{Process: doortest.New(t)}
		k := door.NewKeys(f)
		var ops []node.Op
		for i := range 30 {
			key := fmt.Appendf(nil, "k%d", i%6)
			ops = append(ops, node.Op{Kind: node.OpAppend, Key: key, Value: fmt.Append(nil, i/6)}, node.Op{Kind: node.OpGet, Key: key})
		}
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		for i, a := range k.DoAll(ctx, ops) {
			if a.Err != nil || a.Index != i {
				t.Errorf("%v %s: %+v", ops[i].Kind, ops[i].Key, a)
			} else if want := "01234"[:i/12+1]; ops[i].Kind == node.OpGet && string(a.Result.Value) != want {
				t.Errorf("%s has %q, want %q", ops[i].Key, a.Result.Value, want)
			}
		}
		if f.batched != 6 {
			t.Errorf("%d operations came together, want the first of each key", f.batched)
		}
	})
}

// batchCounter records the size of the largest batch. It has the former method name, which Keys must still call.
type batchCounter struct {
	*doortest.Process
	most int
}

func (c *batchCounter) DoTogether(_ context.Context, ops []node.Op) []node.Answer {
	c.most = max(c.most, len(ops))
	return make([]node.Answer, len(ops))
}

// A command with very many keys does not have the ring begin with all of them.
func TestManyKeys(t *testing.T) {
	c := &batchCounter{Process: doortest.New(t)}
	ops := make([]node.Op, 10_000)
	for i := range ops {
		ops[i] = node.Op{Kind: node.OpDelete, Key: fmt.Append(nil, i)}
	}
	answers := door.NewKeys(c).DoAll(t.Context(), ops)
	if last := answers[len(answers)-1]; len(answers) != len(ops) || last.Index != len(ops)-1 || c.most == 0 || c.most > len(ops)/2 {
		t.Errorf("%d answers to %d operations, the last is %+v; %d came together", len(answers), len(ops), last, c.most)
	}
}
