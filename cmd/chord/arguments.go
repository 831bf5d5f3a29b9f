package main

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
)

// This file reads the keys and values that a command line names.

// keyFlags are the ways to give a key that cannot stand on a command line: argv ends at a NUL.
type keyFlags struct {
	hex, file string
}

func (k *keyFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&k.hex, "key-hex", "", "the key, encoded in `hex`; replaces the KEY argument")
	cmd.Flags().StringVar(&k.file, "key-file", "", "read the key's exact bytes from `file`; replaces the KEY argument")
}

func (k *keyFlags) given() bool { return k.hex != "" || k.file != "" }

// count is the number of positional arguments of a command that takes a key and n more.
func (k *keyFlags) count(n int) cobra.PositionalArgs {
	return cli.Args(func(cmd *cobra.Command, args []string) error {
		if k.hex != "" && k.file != "" {
			return errors.New("--key-hex and --key-file cannot be used together")
		}
		if k.given() {
			if len(args) == n+1 {
				return errors.New("KEY cannot be used with --key-hex or --key-file")
			}
			return cobra.ExactArgs(n)(cmd, args)
		}
		return cobra.ExactArgs(n+1)(cmd, args)
	})
}

// takeKey returns the stored key that a command line names, and the remaining arguments.
func (a *app) takeKey(k *keyFlags, args []string) ([]byte, []string, error) {
	key, rest, err := k.take(args)
	return a.storedKey(key), rest, err
}

// take returns the key and the arguments behind it.
func (k *keyFlags) take(args []string) ([]byte, []string, error) {
	switch {
	case k.hex != "":
		key, err := hex.DecodeString(k.hex)
		if err != nil {
			return nil, nil, cli.Usagef("--key-hex: %v", err)
		}
		return key, args, nil
	case k.file != "":
		key, err := readFile(k.file, defaultMaxRead)
		if err != nil {
			return nil, nil, fmt.Errorf("--key-file: %w", err)
		}
		return key, args, nil
	}
	return []byte(args[0]), args[1:], nil
}

// defaultMaxRead bounds what is read into memory for one key or value, far above any ring's limit.
const defaultMaxRead = 64 << 20

// readFile reads a file that an argument names; that it is missing is a mistake in the command line.
func readFile(path string, max int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		if errors.Is(err, os.ErrNotExist) {
			return nil, cli.Usagef("%v", err)
		}
		return nil, err
	}
	defer f.Close()
	return readAll(f, path, max)
}

func readAll(r io.Reader, name string, max int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, max+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > max {
		return nil, cli.Usagef("%s is larger than %s bytes, which exceeds any ring's size limit", name, cli.GroupDigits(max))
	}
	return data, nil
}

// isStdout recognizes the names of standard output, where nothing but the data may go.
func isStdout(path string) bool {
	return slices.Contains([]string{"/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"}, path)
}

func addLiteralFlag(cmd *cobra.Command, on *bool) {
	cmd.Flags().BoolVar(on, "literal", false, `take values exactly as given, even "-" and those that start with "@" or a backslash`)
}

// readValue reads the VALUE argument: "-" is stdin, @FILE a file, and a leading \@ or \- stands for itself.
func (a *app) readValue(arg string, literal bool) ([]byte, error) {
	switch {
	case literal:
	case arg == "-":
		return readAll(a.stdin, "standard input", defaultMaxRead)
	case strings.HasPrefix(arg, "@"):
		if _, err := os.Stat(arg[1:]); errors.Is(err, os.ErrNotExist) {
			return nil, cli.Usagef("open %s: %v", arg[1:], errors.Unwrap(err)).WithHint(`A value that starts with "@" names a file. To use the text itself, add --literal.`)
		}
		return readFile(arg[1:], defaultMaxRead)
	case strings.HasPrefix(arg, `\@`), arg == `\-`:
		return []byte(arg[1:]), nil
	}
	return []byte(arg), nil
}
