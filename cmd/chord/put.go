package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
)

func newPut(a *app) *cobra.Command {
	var key keyFlags
	var ttl ttlFlag
	var condition conditionFlags
	var literal bool
	var chunked chunkedFlags
	cmd := &cobra.Command{
		Use:        "put KEY VALUE|-|@FILE",
		Short:      "Store a value under a key",
		SuggestFor: []string{"set", "write", "store"},
		Long: `Store a value under a key. By default, the write is acknowledged once a quorum of replicas has
stored it; --consistency changes how many replicas are required.

Keys and values may contain any bytes. VALUE can be given in these ways:

  chord put k hello       stores "hello"
  chord put k @cat.jpg    stores the contents of the file cat.jpg
  chord put k -           stores what it reads from standard input
  chord put k -- -12      stores "-12", which would otherwise be read as a flag
  chord put k '\@home'    stores "@home"
  chord put k '\-'        stores "-"

In a script, use --literal and "--", so that no key or value has a special meaning:

  chord put --literal -- "$key" "$value"

With --ttl, the key expires after the given duration. Without --ttl, a write clears the key's
existing TTL, but a write with --if-version keeps the TTL.

With --chunked, VALUE is a file name, or "-" for standard input, and the data may be of almost any
size. The data is stored in 256 KiB blocks, and readers see the new value only after all blocks are
stored. If the upload is interrupted, run the same command again to resume it. Chunked values cannot
have a TTL.

--create, --replace and --if-version make the write conditional. If the condition is not met,
nothing changes, the exit code is 4, and the error shows the current version.`,
		Example: `  chord put hello world
  chord put photo @cat.jpg
  date | chord put now -
  chord put --chunked backup backup.tar
  chord put temperature -- -12
  chord put --key-hex 00ff01 'a key with a NUL byte'
  chord put lock "$HOSTNAME" --create --ttl 30s
  chord put hello again --if-version 1700000000000.0-00000000000000ab`,
		Args: key.count(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			k, rest, err := a.takeKey(&key, args)
			if err != nil {
				return err
			}
			if chunked.on && ttl.text != "" {
				return cli.Usagef("--chunked cannot be used with --ttl, because chunked values do not expire")
			}
			if chunked.on && a.globals.db != 0 {
				return cli.Usagef("--chunked cannot be used with --db, because %v", errChunkedInDatabase)
			}
			if chunked.on && literal {
				return cli.Usagef("--chunked cannot be used with --literal, because it takes a file name")
			}
			if chunked.on {
				return a.putChunked(cmd.Context(), k, rest[0], condition, chunked)
			}
			v, err := a.readValue(rest[0], literal)
			if err != nil {
				return fmt.Errorf("put %s: %w", format.QuoteKey(k), err)
			}
			op := node.Op{Kind: node.OpPut, Key: k, Value: v}
			if err := condition.apply(&op); err != nil {
				return err
			}
			if err := ttl.apply(&op); err != nil {
				return err
			}
			return a.write(cmd.Context(), op, a.showWritten)
		},
	}
	key.add(cmd)
	ttl.add(cmd, " (default: forever; with --if-version, the key keeps its current TTL)")
	condition.add(cmd, true)
	chunked.add(cmd)
	addLiteralFlag(cmd, &literal)
	return cmd
}
