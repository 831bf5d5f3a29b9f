package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// checkCommands repeats every request at a low load, which shows that the errors of a draw are due to its load.
func checkCommands(ctx context.Context, o *options) error {
	return threeServers.run(ctx, o, "check", func(r *ring) error {
		var problems []error
		all := o.fixed.candidates()
		for i, d := range all {
			data := newDataset(fmt.Sprint(i, ":"), cmp.Or(d.size, 100))
			data.keys = 1 // each repetition finds what the previous one has left
			w, err := prepare(ctx, r, d, data)
			if err == nil {
				cr := newCrowd(ctx, w.request, w.addrs[i%len(w.addrs):], 1)
				err = cr.must(ctx, 5)
				cr.close()
			}
			if ctx.Err() != nil {
				return errors.New("interrupted")
			}
			if err != nil {
				problems = append(problems, fmt.Errorf("-protocol %s -command '%s' -wrap %s -db %s: %w", d.protocol, d.command, d.wrap, d.db, err))
			}
		}
		fmt.Printf("%d of %d workloads ran without an error\n", len(all)-len(problems), len(all))
		return errors.Join(problems...)
	})
}
