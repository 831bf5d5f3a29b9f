package chord_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// Update moves 30 from one account to another, and retries if either account changes in the meantime.
func ExampleClient_Update() {
	ring, err := chord.Start(context.Background(), chord.Config{Listen: "127.0.0.1:0"})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer ring.Close()
	ctx := context.Background()
	if err := ring.Put(ctx, "{bank}anna", []byte("100")); err != nil {
		fmt.Println(err)
		return
	}
	err = ring.Update(ctx, func(t *chord.Tx) error {
		value, err := t.Get("{bank}anna")
		if err != nil {
			return err
		}
		balance, _ := strconv.Atoi(string(value))
		if balance < 30 {
			return errors.New("insufficient funds")
		}
		return errors.Join(t.Put("{bank}anna", []byte(strconv.Itoa(balance-30))), t.Put("{bank}ben", []byte("30")))
	}, "{bank}anna", "{bank}ben")
	anna, _ := ring.Get(ctx, "{bank}anna")
	ben, _ := ring.Get(ctx, "{bank}ben")
	fmt.Printf("%s %s %v\n", anna, ben, err)
	// Output: 70 30 <nil>
}

// Money that programs move between accounts stays the same, also when a process dies.
func TestUpdate(t *testing.T) { memnet.Bubble(t, testUpdate) }

func testUpdate(t *testing.T) {
	rings := chord.Test(t, 4)
	ctx := t.Context()
	const accounts, times = 5, 20
	names := make([]string, accounts)
	for i := range names {
		names[i] = fmt.Sprintf("{bank}%d", i)
	}
	read := func(t *chord.Tx, i int) int {
		value, _ := t.Get(names[i])
		n, _ := strconv.Atoi(string(value))
		return n
	}
	var all sync.WaitGroup
	for client := range 3 {
		all.Go(func() {
			for i := range times {
				from, to := (client+i)%accounts, (client+2*i+1)%accounts
				if from == to {
					continue
				}
				if err := rings[client].Update(ctx, func(t *chord.Tx) error {
					a, b := read(t, from), read(t, to)
					return errors.Join(t.Put(names[from], fmt.Append(nil, a-1)), t.Put(names[to], fmt.Append(nil, b+1)))
				}, names[from], names[to]); err != nil && !errors.Is(err, chord.ErrUnknown) {
					t.Errorf("update: %v", err)
				}
			}
		})
	}
	all.Go(func() {
		if err := rings[3].Close(); err != nil {
			t.Error(err)
		}
	})
	all.Wait()
	sum := 0
	if err := rings[0].Update(ctx, func(t *chord.Tx) error {
		sum = 0
		for i := range names {
			sum += read(t, i)
		}
		return nil
	}, names...); err != nil || sum != 0 {
		t.Errorf("the accounts have %d, %v", sum, err)
	}

	if err := rings[0].Together(ctx, chord.Put("{bank}0", nil), chord.Add("{bank}1", nil)); !errors.Is(err, chord.ErrConflict) {
		t.Errorf("add what is there: got %v, want %v", err, chord.ErrConflict)
	}
	if err := rings[0].Txn(ctx, chord.Put("{a}", nil), chord.Put("{b}", nil)); err == nil {
		t.Error("keys with different tags changed together")
	}
	if err := rings[0].Update(ctx, func(t *chord.Tx) error { return t.Put("one", []byte("x")) }, "one"); err != nil {
		t.Errorf("one key without a tag: %v", err)
	}
	if err := rings[0].Update(ctx, func(t *chord.Tx) error { return t.Put("two", nil) }, "one"); err == nil {
		t.Error("a key that was not named was written")
	}
}

// A transaction may be larger than a value. Above its own limit, it gets the same error from every server.
func TestTransactionSizeLimit(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, testTransactionSizeLimit)
}

func testTransactionSizeLimit(t *testing.T) {
	value := make([]byte, 8<<20)
	for i, c := range chord.Test(t, 2) {
		update := func(n, size int) error {
			keys := make([]string, n)
			for k := range keys {
				keys[k] = fmt.Sprintf("{big}%d.%d.%d", i, n, k)
			}
			return c.Update(t.Context(), func(tx *chord.Tx) (err error) {
				for _, key := range keys {
					err = errors.Join(err, tx.Put(key, value[:size]))
				}
				return err
			}, keys...)
		}
		if err := update(2, 1_200_000); err != nil {
			t.Errorf("2 values through server %d: %v", i, err)
		}
		for _, n := range []int{4, 5} { // 5 do not fit in a message
			if err := update(n, len(value)); err == nil || errors.Is(err, chord.ErrUnknown) || !strings.Contains(err.Error(), "keys and values total") {
				t.Errorf("%d values through server %d: got %v", n, i, err)
			}
		}
	}
}
