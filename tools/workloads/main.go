package main

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// A comparison runs each workload on each system.
type comparison struct {
	systems                 []*system
	workloads               []workload
	clients, rounds, keys   int
	valueBytes              int
	duration, warmup, prime time.Duration
	cold                    bool
}

func main() {
	var c comparison
	flag.Func("system", "`NAME;ADDRESS,...[;PID,...[;COMMAND]]` of a system. The PIDs are those of its servers, and the "+
		"command follows each write. "+clusterScheme+" before the addresses marks the primaries of a Redis Cluster.\nRepeat the flag to compare the first system with others", c.addSystem)
	flag.IntVar(&c.clients, "clients", 48, "connections per system, each with one operation in flight")
	flag.IntVar(&c.rounds, "rounds", 5, "measurements of each workload on each system")
	flag.DurationVar(&c.duration, "duration", 1500*time.Millisecond, "length of one measurement")
	flag.DurationVar(&c.warmup, "warmup", 0, "minimum time before the first measurement")
	flag.DurationVar(&c.prime, "prime", 0, "length of each workload's run before the measurements (default a fifth of -duration)")
	flag.BoolVar(&c.cold, "cold", false, "use the data that the systems already have, and do not run the workloads before the measurements")
	costs := flag.Bool("costs", false, "also report the CPU time of all servers and the messages between them; needs Linux and ss")
	flag.IntVar(&c.keys, "keys", 100_000, "number of keys of the workloads that use many")
	flag.IntVar(&c.valueBytes, "value-bytes", 100, "size of a value")
	authority := flag.String("authority", "", "`FILE` with the CA certificate for addresses that start with "+tlsScheme+
		". The password for these addresses is in $CHORD_TOKEN")
	check := flag.Bool("check", false, "only check the flags and the names of the workloads")
	flag.Parse()
	if err := cmp.Or(c.configure(flag.Args(), *check), c.trust(*authority)); err != nil {
		fmt.Fprintln(os.Stderr, "workloads:", err)
		os.Exit(2)
	}
	if *check {
		return
	}
	for _, s := range c.systems {
		s.metered = *costs
	}
	results, err := c.run()
	if err == nil {
		err = report(os.Stdout, results)
	}
	if err == nil && *costs {
		err = reportCosts(os.Stdout, results)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "workloads:", err)
		os.Exit(1)
	}
}

func (c *comparison) addSystem(text string) error {
	s, err := parseSystem(text)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(c.systems, func(other *system) bool { return other.name == s.name }) {
		return fmt.Errorf("two systems are named %q", s.name)
	}
	c.systems = append(c.systems, s)
	return nil
}

// configure selects the named workloads, and checks the flags.
func (c *comparison) configure(names []string, checkOnly bool) error {
	if c.valueBytes <= 0 {
		return errors.New("value-bytes must be positive")
	}
	known := []string{"all"}
	for _, w := range allWorkloads(c.keys, c.valueBytes) {
		known = append(known, w.name)
		if slices.Contains(names, w.name) || slices.Contains(names, "all") && !w.byName {
			c.workloads = append(c.workloads, w)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("unknown workload %q: choose from %s", name, strings.Join(known, ", "))
		}
	}
	switch {
	case len(names) == 0:
		return fmt.Errorf("name at least one workload: %s", strings.Join(known, ", "))
	case c.clients <= 0 || c.rounds <= 0 || c.keys <= 0 || c.duration <= 0:
		return errors.New("clients, rounds, keys and duration must be positive")
	case len(c.systems) == 0 && !checkOnly:
		return errors.New("-system is required")
	}
	return nil
}

// trust configures TLS with the CA certificate in a file, unless path is empty.
func (c *comparison) trust(path string) error {
	if path == "" {
		return nil
	}
	pem, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s contains no certificate", path)
	}
	for _, s := range c.systems {
		s.login = login{&tls.Config{RootCAs: roots}, os.Getenv("CHORD_TOKEN")}
	}
	return nil
}

// run returns the results ordered by workload, and then by system.
func (c *comparison) run() ([]*series, error) {
	start := time.Now().Add(c.warmup)
	if err := c.prepare(); err != nil {
		return nil, err
	}
	time.Sleep(time.Until(start))
	var results []*series
	for _, w := range c.workloads {
		for _, s := range c.systems {
			results = append(results, &series{workload: w.name, system: s.name})
		}
	}
	for round := range c.rounds {
		for i, w := range c.workloads {
			for turn := range c.systems {
				// A system's background work can slow down the system that runs next. The order also rotates, because
				// awaitIdle does not see the work of the disk.
				j := (round + turn) % len(c.systems)
				awaitIdle(c.others(j).usages, time.Sleep)
				sample, err := c.systems[j].measure(w, c.clients, c.duration, uint64(1+round*len(c.workloads)+i))
				if err != nil {
					return nil, fmt.Errorf("%s on %s: %w", w.name, c.systems[j].name, err)
				}
				result := results[i*len(c.systems)+j]
				result.samples = append(result.samples, sample)
			}
		}
	}
	return results, nil
}

// others returns the servers of all systems but one.
func (c *comparison) others(except int) *system {
	all := new(system)
	for j, s := range c.systems {
		if j != except {
			all.pids = append(all.pids, s.pids...)
		}
	}
	return all
}

// prepare writes the datasets, and runs each workload briefly to fill caches and open connections between servers.
func (c *comparison) prepare() error {
	if c.cold {
		return nil
	}
	for _, s := range c.systems {
		written := map[*dataset]bool{nil: true}
		for i, w := range c.workloads {
			if !written[w.data] {
				written[w.data] = true
				if err := s.write(w.data); err != nil {
					return fmt.Errorf("write the data of %s to %s: %w", w.name, s.name, err)
				}
			}
			if w.trial != nil {
				continue
			}
			if c.prime > 0 { // a compaction would discard the cached blocks
				awaitIdle(s.usages, time.Sleep)
			}
			if _, err := s.measure(w, c.clients, cmp.Or(c.prime, c.duration/5), ^uint64(i)); err != nil {
				return fmt.Errorf("warm up %s on %s: %w", w.name, s.name, err)
			}
		}
	}
	return nil
}
