package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/chordkv/chord/tools/doors/servers"
)

// launcher starts chordd in the cgroup that is named after its directory. A server reads its limit only when it starts,
// and a container usually has no GOMEMLIMIT.
const launcher = `#!/bin/sh
unset GOMEMLIMIT
echo $$ >%s"${PWD##*/}/cgroup.procs" && exec %s "$@"
`

// limitMemory creates a cgroup for each server of a ring in dir, and returns programs that start the servers in them.
// The caller must call remove after the servers have exited, also if there is an error.
func limitMemory(bin, dir string, config ringConfig) (programs servers.Programs, remove func() error, err error) {
	var groups []string
	remove = func() error {
		var errs []error
		for _, group := range groups {
			// The kernel can take a moment to release a process's cgroup. An interrupt must not end this wait.
			errs = append(errs, await(context.Background(), func(context.Context) error { return os.Remove(group) }))
		}
		return errors.Join(errs...)
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", remove, err
	}
	// In version 2, only the root can have both processes and children with limits.
	parent, limitFile, swapFile := "/sys/fs/cgroup", "memory.max", "memory.swap.max"
	if v1 := regexp.MustCompile(`(?m)^\d+:memory:(.*)$`).FindSubmatch(own); v1 != nil {
		parent, limitFile, swapFile = "/sys/fs/cgroup/memory"+string(v1[1]), "memory.limit_in_bytes", "memory.swappiness"
	}
	prefix := filepath.Join(parent, "chord-"+filepath.Base(dir)+"-")
	for i := range config.servers {
		group := fmt.Sprint(prefix, "process", i) // as package servers names the directories
		if err := os.Mkdir(group, 0o755); err != nil {
			return "", remove, err
		}
		groups = append(groups, group)
		if err := setControl(group, limitFile, config.limitMiB<<20); err != nil {
			return "", remove, err
		}
		if err := setControl(group, swapFile, 0); err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without swap
			return "", remove, err
		}
	}
	script := fmt.Appendf(nil, launcher, shellQuote(prefix), shellQuote(filepath.Join(bin, "chordd")))
	return servers.Programs(dir), remove, os.WriteFile(filepath.Join(dir, "chordd"), script, 0o755)
}

// setControl never creates a file, so it fails in a directory that is not a cgroup.
func setControl(group, name string, value int) error {
	f, err := os.OpenFile(filepath.Join(group, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, value)
	return errors.Join(err, f.Close())
}

func shellQuote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
