package quota_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/testutil/raced"
)

// A borrower gives up its priority, and uses its credit without drawing on the pool. The next borrower waits until the
// first has settled, and until there is room among the unread replies.
func TestBorrow(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const most = size / 8 * 5
		pool := quota.NewPool(size)
		first, second, program := pool.NewAccount(), pool.NewAccount(), pool.NewAccount()
		briefly := func(a *quota.Account) context.Context {
			ctx, cancel := context.WithTimeout(a.Context(), time.Second)
			t.Cleanup(cancel)
			return ctx
		}
		if err := quota.Do(briefly(first), func(ctx context.Context) error { return quota.From(ctx).Take(most) }); err != nil {
			t.Fatal(err)
		}
		credit, err := quota.Borrow(briefly(first), size)
		if err != nil || credit != quota.CreditFor(size) {
			t.Fatalf("got a credit of %d, %v", credit, err)
		}
		if err := errors.Join(quota.Acquire(briefly(program), most), quota.From(first.Context()).Take(credit)); err != nil {
			t.Fatal(err)
		}
		program.Settle(0)
		if _, err := quota.Borrow(briefly(second), size); !errors.Is(err, quota.ErrExhausted) {
			t.Errorf("while the credit is in use: got %v", err)
		}

		read := first.Settle(most)
		borrowed := make(chan error)
		go func() {
			_, err := quota.Borrow(briefly(second), size)
			borrowed <- err
		}()
		if synctest.Wait(); !pool.Starved() {
			t.Error("a borrower does not wait for unread replies")
		}
		read()
		if err := <-borrowed; err != nil {
			t.Error(err)
		}
		if second.Settle(0); pool.Used() != 0 {
			t.Errorf("%d bytes are still held", pool.Used())
		}
	})
}
