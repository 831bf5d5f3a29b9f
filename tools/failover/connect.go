package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// connect prepares the way from the applications to the servers, and returns the drivers' environment.
func (t *trial) connect(primary int) (env []string, err error) {
	recipe := filepath.Join(t.dir, "recipe") // in the working directory, its tasks.py would hide that of the drivers
	if err := t.writeRecipe(recipe, primary); err != nil {
		return nil, err
	}
	env = []string{"RECIPE=" + recipe, "REDIS_PASSWORD=" + password}
	if t.system.proxied {
		if err := t.copySettings(primary, "deploy/haproxy/haproxy.cfg"); err != nil {
			return nil, err
		}
		_, err := t.start(t.script("haproxy", "-db", "-f", "haproxy.cfg"), "haproxy")
		return append(env, "REDIS_URL=redis://:"+password+"@127.0.0.1:"+dataPort), err
	}
	return append(env, "SENTINEL="+t.dir), t.copySettings(primary, "scripts/applications/sentinel/*")
}

// copySettings copies files from the repository into the trial's directory, and reorders the servers in them so that
// the primary comes first. That is the hardest case, because the first Sentinel, or HAProxy's only active server, then
// fails together with the primary. go-redis needs no such help, because it ignores the order of its Sentinels.
func (t *trial) copySettings(primary int, pattern string) error {
	files, err := filepath.Glob(filepath.Join(t.root, pattern))
	if err != nil {
		return err
	}
	copies := map[string]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		copies[filepath.Base(file)] = primaryFirst(string(text), primary)
	}
	return writeFiles(t.dir, copies)
}

func primaryFirst(settings string, primary int) string {
	return strings.NewReplacer(address(0), address(primary), address(primary), address(0)).Replace(settings)
}

// checkConnections verifies that the applications are connected to the given server, and to no other.
func (t *trial) checkConnections(server int) error {
	filter := "dport = :" + dataPort + " and not dst 127.0.0.1"
	list, err := output(t.net.command(client, "ss", "-Htn", "state", "established", filter))
	if err != nil {
		return err
	}
	if list == "" {
		return errors.New("the applications are not connected")
	}
	for connection := range strings.Lines(list) {
		if !strings.Contains(connection, address(server)+":"+dataPort) {
			return fmt.Errorf("the applications should be connected only to %s:\n%s", address(server), list)
		}
	}
	return nil
}
