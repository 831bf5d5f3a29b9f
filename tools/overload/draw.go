package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// A draw is the input of one trial.
type draw struct {
	protocol, command        string
	wrap, db                 string // only Redis has a choice
	size, depth, connections int
	factor                   float64
	shape, fault             string
}

var (
	protocols = []string{"redis", "memcached", "go", "grpc"}
	wraps     = []string{"none", "multi", "script"}
	databases = []string{"ordinary", "single"}
	shapes    = []string{"sustained", "burst", "waiting"}
	faults    = []string{"none", "kill", "join", "snapshot"}
)

func (d *draw) register(flags *flag.FlagSet) {
	flags.StringVar(&d.protocol, "protocol", "", fmt.Sprint("one of ", protocols))
	flags.StringVar(&d.command, "command", "", "a case of the catalog or its first words, in lower case")
	flags.StringVar(&d.wrap, "wrap", "", fmt.Sprint("what surrounds a Redis command on keys: one of ", wraps))
	flags.StringVar(&d.db, "db", "", fmt.Sprint("the kind of Redis database: one of ", databases))
	flags.IntVar(&d.size, "size", 0, "the size of a value in `bytes`")
	flags.IntVar(&d.depth, "depth", 0, "how many requests a connection starts together")
	flags.IntVar(&d.connections, "connections", 0, "the number of connections, or of Go clients")
	flags.Float64Var(&d.factor, "factor", 0, "the offered load, as a multiple of the peak")
	flags.StringVar(&d.shape, "shape", "", fmt.Sprint("one of ", shapes))
	flags.StringVar(&d.fault, "fault", "", fmt.Sprint("one of ", faults))
}

// String returns the flags that replay the draw.
func (d draw) String() string {
	return fmt.Sprintf("-protocol %s -command '%s' -wrap %s -db %s -size %d -depth %d -connections %d -factor %v -shape %s -fault %s",
		d.protocol, d.command, d.wrap, d.db, d.size, d.depth, d.connections, d.factor, d.shape, d.fault)
}

func (d draw) validate() error {
	oneOf := func(name, value string, list []string) error {
		return require(value == "" || slices.Contains(list, value), "-%s must be one of %v", name, list)
	}
	return errors.Join(
		oneOf("protocol", d.protocol, protocols), oneOf("wrap", d.wrap, wraps), oneOf("db", d.db, databases),
		oneOf("shape", d.shape, shapes), oneOf("fault", d.fault, faults),
		require(len(d.candidates()) > 0, "no command matches -protocol, -command, -wrap and -db"),
		require(d.size >= 0 && d.size <= 1<<18, "-size must be between 1 and 262144"),
		require(d.depth >= 0 && d.depth <= 10_000, "-depth must be between 1 and 10000"),
		require(d.connections >= 0 && d.connections <= 5000, "-connections must be between 1 and 5000"),
		require(d.factor == 0 || d.factor >= 0.01 && d.factor <= 100, "-factor must be between 0.01 and 100"),
	)
}

// name returns the first word of the command.
func (d draw) name() string {
	name, _, _ := strings.Cut(d.command, " ")
	return name
}

// basic reports whether the command is a plain GET or SET.
func (d draw) basic() bool { return d.wrap == "none" && (d.name() == "get" || d.name() == "set") }

// candidates returns every combination of protocol, command, wrap and database that agrees with d.
func (d draw) candidates() (all []draw) {
	add := func(protocol, command, wrap, db string) {
		c := d
		c.protocol, c.command, c.wrap, c.db = cmp.Or(d.protocol, protocol), command, cmp.Or(d.wrap, wrap), cmp.Or(d.db, db)
		named := d.command == "" || strings.HasPrefix(command+" ", d.command+" ")
		if named && c.protocol == protocol && c.wrap == wrap && c.db == db {
			all = append(all, c)
		}
	}
	for _, command := range redisCases() {
		for _, db := range databasesOf(command) {
			for _, wrap := range wrapsOf(command) {
				add("redis", command, wrap, db)
			}
		}
	}
	for _, command := range slices.Sorted(maps.Keys(memcachedCases)) {
		add("memcached", command, "none", "ordinary")
	}
	for _, command := range slices.Sorted(maps.Keys(goCases)) {
		add("go", command, "none", "ordinary")
	}
	for _, command := range slices.Sorted(maps.Keys(grpcCases)) {
		add("grpc", command, "none", "ordinary")
	}
	return all
}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// complete draws the dimensions that are not set.
func (d draw) complete(seed uint64, number int, withFault bool) draw {
	r := rand.New(rand.NewPCG(seed, uint64(number)))
	// A uniform choice would almost always be a rare Redis command.
	list := d.candidates()
	prefer := func(wanted func(draw) bool) {
		if slices.ContainsFunc(list, wanted) {
			list = slices.DeleteFunc(list, func(c draw) bool { return !wanted(c) })
		}
	}
	protocol := pick(r, "redis", "redis", "redis", "redis", "memcached", "go", "grpc")
	prefer(func(c draw) bool { return c.protocol == protocol })
	switch r.IntN(4) {
	case 0:
		prefer(draw.basic)
	case 1:
		prefer(func(c draw) bool { return c.wrap == "none" })
	}
	d = pick(r, list...)

	d.size = cmp.Or(d.size, pick(r, 10, 100, 100, 1000, 10_000, 100_000))
	d.depth = cmp.Or(d.depth, min(pick(r, 1, 10, 100, 1000), pipelineBytes/d.size))
	connections := []int{12, 50, 200, 1000}
	if d.protocol == "go" || d.protocol == "grpc" {
		connections = []int{3, 12, 50} // these clients multiplex
	}
	d.connections = cmp.Or(d.connections, pick(r, connections...))
	shape := pick(r, shapes...)
	if shape == "waiting" && d.connections*d.depth < 10_000 {
		shape = "sustained" // so few requests in flight would be no overload
	}
	d.shape = cmp.Or(d.shape, shape)
	factor := pick(r, 0.5, 1, 1.5, 2, 3, 4, 5, 5)
	if d.shape == "burst" {
		factor = 4 // the floor is set for this factor
	}
	d.factor = cmp.Or(d.factor, factor)
	fault := "none"
	if withFault {
		fault = pick(r, faults[1:]...)
	}
	d.fault = cmp.Or(d.fault, fault)
	return d
}
