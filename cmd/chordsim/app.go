package main

import (
	"runtime"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/rpc/access"
)

// app is the world of a command: its streams and its environment. Tests fill it with buffers.
type app struct {
	cli.Console
	build    cli.Build
	globals  globals
	profiles profiles
	contexts access.Contexts // the user's saved logins

	serverConfig string // chordd's configuration file on this machine; may be empty

	// randomSeed draws the first seed of a search that names none. Tests make it a constant.
	randomSeed func() uint32
}

// globals are the flags that every command has.
type globals struct {
	workers    int
	cpuProfile string
	memProfile string
}

// check completes the global flags and reports what is wrong with them.
func (g *globals) check() error {
	if g.workers < 0 {
		return cli.Usagef("--workers must not be negative, but is %d", g.workers)
	}
	if g.workers == 0 {
		g.workers = runtime.GOMAXPROCS(0)
	}
	return nil
}
