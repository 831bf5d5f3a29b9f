package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/rpc/gossip"
)

// launched says how this process was started, for those who are to start it again; nothing if that cannot be known.
func launched(args, environ []string) gossip.Launch {
	variable := func(name string) string {
		i := slices.IndexFunc(environ, func(e string) bool { return strings.HasPrefix(e, name+"=") })
		if i < 0 {
			return ""
		}
		return environ[i][len(name)+1:]
	}
	dir, err := os.Getwd()
	switch {
	case variable("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid()): // else systemd has started who has started this
		cgroup, _ := os.ReadFile("/proc/self/cgroup")
		return unitIn(string(cgroup))
	case variable("KUBERNETES_SERVICE_HOST") != "":
		names, _ := os.ReadFile("/etc/resolv.conf")
		pod, _ := os.Hostname()
		return gossip.LaunchedByKubernetes(namespaceIn(string(names)), pod) // Launch.Command refuses what is missing
	case err != nil || strings.Contains(args[0], "go-build"): // of go run, which removes it
		return ""
	}
	if program, err := os.Executable(); err == nil && shell.Local() == shell.PowerShell {
		args = append([]string{program}, args[1:]...) // cmd finds a program in the working directory, but PowerShell does not
	}
	settings := slices.DeleteFunc(slices.Clone(environ), func(e string) bool {
		return !strings.HasPrefix(e, envPrefix) || strings.HasPrefix(e, tokenVariable+"=")
	})
	return gossip.LaunchedByHand(os.Getpid(), dir, settings, args)
}

// withData adds --data to a command line if a file or the environment says where that is: who is to make a token on the
// machine has to know.
func (s *settings) withData(args []string) []string {
	if o := s.origin(flagData); o == originDefault || o == "flag --"+flagData {
		return args
	}
	return append(slices.Clip(args), "--"+flagData, s.cfg.Data)
}

// searched finds the namespace in the first domain that a pod looks for names in.
var searched = regexp.MustCompile(`(?m)^search ([a-z0-9-]+)\.svc\.`)

// namespaceIn finds a pod's namespace in its resolv.conf, because the pod may have no service account files.
func namespaceIn(names string) string {
	if found := searched.FindStringSubmatch(names); found != nil {
		return found[1]
	}
	return ""
}

// unitIn finds the unit of the system in what Linux says of a process's control group.
func unitIn(cgroup string) gossip.Launch {
	for line := range strings.Lines(cgroup) {
		path := strings.TrimSpace(line[strings.LastIndex(line, ":")+1:])
		if strings.HasPrefix(path, "/system.slice/") && strings.HasSuffix(path, ".service") {
			return gossip.LaunchedBySystemd(filepath.Base(path))
		}
	}
	return ""
}
