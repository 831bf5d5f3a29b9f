package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
)

// This file reads NUL-separated keys. Package format would not do, because it detects compression and byte-order marks,
// and a key may begin with the same bytes.

func addNullFlag(cmd *cobra.Command, on *bool) {
	cmd.Flags().BoolVarP(on, "null", "0", false, `read NUL-separated keys from standard input, as "chord keys -0" prints them; needs the argument "-"`)
}

// addNullKeys reads standard input. A delete requires the last key's terminator, because a writer that dies can leave
// the beginning of a key, which may name another key.
func (m *batch) addNullKeys(ctx context.Context, l limits) error {
	in := bufio.NewReaderSize(m.a.stdin, max(l.keyBytes+1, 64<<10))
	for {
		key, err := in.ReadSlice(0)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return cli.Usagef("standard input has a key that is too long, or is not NUL-separated").WithHint("All earlier keys were sent.")
		case err != nil && !errors.Is(err, io.EOF):
			return err
		case err != nil && bytes.HasSuffix(key, []byte("\n")):
			return cli.Usagef("standard input ends with a newline instead of a NUL").WithHint(`List the keys with "chord keys -0".`)
		case err != nil && len(key) > 0 && m.op.Kind == node.OpDelete:
			return cli.Usagef("the last key, %s, does not end with a NUL, so it may be truncated", format.QuoteKey(key)).
				WithHint("That key was not deleted. All earlier keys were sent.")
		}
		if key = bytes.TrimSuffix(key, []byte{0}); len(key) > 0 {
			if err := m.add(ctx, format.Pair{Key: m.a.storedKey(bytes.Clone(key))}); err != nil {
				return err
			}
		}
		if err != nil {
			return nil
		}
	}
}
