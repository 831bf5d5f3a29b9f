package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/chordkv/chord/tools/doors/servers"
)

// serverArgs restore the default store, which package servers replaces.
var serverArgs = []string{"--store", "pebble", "--resp-single", "127.0.0.1:0"}

// A ring is a set of real servers on loopback.
type ring struct {
	programs  servers.Programs
	dir       string
	all, live []*servers.Chordd
}

// A ringConfig describes the servers of a ring.
type ringConfig struct {
	servers  int
	limitMiB int           // of each server's cgroup; 0 means no cgroup
	timeout  time.Duration // of Redis and memcached commands; 0 means the defaults
}

var threeServers = ringConfig{servers: 3}

// run calls f with new servers that have finished their elections. The name is for their logs.
func (config ringConfig) run(ctx context.Context, o *options, name string, f func(*ring) error) (err error) {
	dir, err := os.MkdirTemp("", "overload-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	r := &ring{programs: servers.Programs(o.bin), dir: dir}
	programs, args := r.programs, serverArgs
	if config.timeout > 0 {
		args = append([]string{"--resp-timeout", config.timeout.String(), "--memcached-timeout", config.timeout.String()}, args...)
	}
	if config.limitMiB > 0 {
		var remove func() error
		programs, remove, err = limitMemory(o.bin, dir, config)
		defer func() { err = errors.Join(err, remove()) }()
		if err != nil {
			return fmt.Errorf("cannot limit the servers' memory, which needs root and the cgroup controller: %w", err)
		}
	}
	r.all, err = programs.Ring(dir, config.servers, args...)
	if err != nil {
		return err
	}
	r.live = slices.Clone(r.all)
	err = await(ctx, r.settled)
	if err == nil {
		err = f(r)
	}
	if o.logs != "" {
		err = errors.Join(err, r.saveLogs(ctx, filepath.Join(o.logs, name)))
	}
	for _, s := range r.all {
		s.Kill()
	}
	return err
}

func (r *ring) saveLogs(ctx context.Context, dir string) error {
	errs := []error{os.MkdirAll(dir, 0o755)}
	for i, s := range r.all {
		errs = append(errs, os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".log")), []byte(s.Log()), 0o644))
	}
	for i, s := range r.live {
		metrics, err := admin(ctx, s, "/metrics")
		errs = append(errs, err, os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".metrics")), []byte(metrics), 0o644))
	}
	return errors.Join(errs...)
}

func (r *ring) addrs(d draw) (addrs []string) {
	for _, s := range r.live {
		switch {
		case d.db == "single":
			addrs = append(addrs, s.Single)
		case d.protocol == "redis":
			addrs = append(addrs, s.Resp)
		case d.protocol == "memcached":
			addrs = append(addrs, s.Memcached)
		default:
			addrs = append(addrs, s.Listen)
		}
	}
	return addrs
}

// settled returns nil if no election is due that would be mistaken for an effect of the load.
func (r *ring) settled(ctx context.Context) error {
	before, err := r.takeovers(ctx)
	if err != nil {
		return err
	}
	for _, s := range r.live {
		if _, err := admin(ctx, s, "/readyz?settled"); err != nil {
			return err
		}
	}
	sleep(ctx, time.Second)
	outgoing, err := r.sum(ctx, "chord_ownership_outgoing_share")
	if err != nil {
		return err
	}
	after, err := r.takeovers(ctx)
	return errors.Join(err, require(outgoing == 0 && after == before, "the ring has not settled"))
}

// running returns an error if a server has exited.
func (r *ring) running() error {
	for i, s := range r.live {
		if s.Signal(syscall.Signal(0)) != nil {
			output := s.Output()
			return fmt.Errorf("server %d was killed or has crashed; its log ends with: %s", i, output[max(0, len(output)-300):])
		}
	}
	return nil
}

func (r *ring) takeovers(ctx context.Context) (int, error) {
	n, err := r.sum(ctx, "chord_claim_seconds_count")
	return int(n), err
}

func (r *ring) sum(ctx context.Context, metric string) (total float64, err error) {
	for _, s := range r.live {
		text, err := admin(ctx, s, "/metrics")
		if err != nil {
			return 0, fmt.Errorf("%w; the server's log ends with: %s", err, s.Output())
		}
		n, err := numberAfter(text, metric+" ")
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// peakMiB returns the most resident memory that any server has had.
func (r *ring) peakMiB() (peak int, err error) {
	for _, s := range r.live {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pid()))
		if err != nil {
			return 0, err
		}
		kib, err := numberAfter(string(status), "VmHWM:")
		if err != nil {
			return 0, err
		}
		peak = max(peak, int(kib)>>10)
	}
	return peak, nil
}

// numberAfter returns the number in the line that starts with a label.
func numberAfter(text, label string) (n float64, err error) {
	_, rest, _ := strings.Cut(text, "\n"+label)
	if _, err := fmt.Sscan(rest, &n); err != nil {
		return 0, fmt.Errorf("read %q: %w", label, err)
	}
	return n, nil
}

func admin(ctx context.Context, s *servers.Chordd, path string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(s.Admin, "/")+path, nil)
	if err != nil {
		return "", err
	}
	response, err := (&http.Client{Timeout: patience}).Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), errors.Join(err, require(response.StatusCode == http.StatusOK, "%s: %.300q", path, body))
}

// inject causes a fault, and waits for its end. No other method may run meanwhile.
func (r *ring) inject(ctx context.Context, fault string) error {
	switch fault {
	case "kill":
		r.live[2].Kill()
		r.live = r.live[:2]
	case "join":
		s, err := r.programs.Chordd(filepath.Join(r.dir, "joiner"), append([]string{"--join", r.live[0].Listen}, serverArgs...)...)
		if err != nil {
			return fmt.Errorf("join: %w", err)
		}
		r.all, r.live = append(r.all, s), append(r.live, s)
	case "snapshot":
		var output strings.Builder
		cmd := r.programs.Chord("snapshot", "save", filepath.Join(r.dir, "snapshot"), "--insecure", "--server", r.live[0].Listen)
		cmd.Stdout, cmd.Stderr = &output, &output
		if err := cmd.Start(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, 4*patience)
		defer cancel()
		context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() }) // fails only if the process has ended
		if err := cmd.Wait(); err != nil {
			return fmt.Errorf("snapshot: %w: %s", err, &output)
		}
	}
	return nil
}
