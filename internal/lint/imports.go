package lint

import (
	"go/ast"
	"slices"
	"strings"
)

// ours lists the packages of this module that each directory, including its subdirectories, may import. It encodes the
// dependency graph in docs/design.md. Every package must be covered by a row.
var ours = []struct {
	dir     string
	imports []string
}{
	{"", []string{"ring", "node", "rpc", "internal/host", "internal/shardtable"}}, // the root package, which other programs import
	{"ring", nil},
	{"node/kv", []string{"ring", "internal/live", "internal/keyspace"}}, // the packages below node, lowest first
	{"node/internal/mutant", nil},
	{"node/internal/env", []string{"ring", "node/kv"}},
	{"node/internal/hlc", []string{"node/kv", "node/internal/mutant"}},
	{"node/internal/watch", []string{"node/kv"}},
	{"node/internal/overlay", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env", "internal/errlike"}},
	{"node/internal/replica", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/hlc", "node/internal/watch", "internal/errlike", "internal/redo", "internal/recycle", "internal/prefetch"}},
	{"node/internal/reconcile", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/replica", "internal/errlike"}},
	{"node/internal/owner", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/hlc", "node/internal/overlay", "node/internal/replica", "node/internal/reconcile", "internal/errlike"}},
	{"node/internal/serve", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/hlc", "node/internal/watch", "node/internal/overlay", "node/internal/replica", "node/internal/owner", "internal/errlike", "internal/redo", "internal/keyspace", "internal/recycle", "internal/burst", "internal/keyindex", "internal/live"}},
	{"internal/dataformat", []string{"node/kv", "internal/redo"}},
	{"node/store", []string{"ring", "node/kv", "node/store", "internal/errlike", "internal/redo", "internal/dataformat", "internal/recycle", "internal/prefetch"}},
	{"node", []string{
		"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/hlc", "node/internal/watch", "node/internal/overlay", "node/internal/replica",
		"node/internal/reconcile", "node/internal/owner", "node/internal/serve", "internal/errlike", "internal/scramble",
	}},
	{"proto", nil},
	{"rpc/internal/wire", []string{"ring", "node", "proto", "rpc", "internal/errlike", "internal/keyspace", "internal/recycle"}},
	{"rpc/internal/metrics", []string{"node", "internal/histogram", "rpc/internal/wire"}},
	{"rpc/internal/self", []string{"ring", "node", "proto", "rpc/internal/wire", "internal/dataformat", "internal/errlike"}},
	{"rpc/internal/rawio", nil},
	{"rpc/internal/epoll", nil},
	{"rpc/internal/keylock", nil},
	{"rpc/internal/tunnel", []string{"proto", "rpc"}},
	{"rpc/internal/frames", []string{"rpc/internal/wire"}},
	{"rpc/internal/link", []string{"ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/frames", "rpc/internal/rawio", "internal/recycle", "internal/burst"}},
	{"rpc/internal/client", []string{"rpc/internal/peers", "rpc/internal/tunnel", "ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/metrics", "rpc/internal/self", "rpc/internal/link", "internal/errlike", "internal/retry", "internal/keyspace"}},
	{"rpc/internal/peers", []string{"rpc/internal/tunnel", "ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/metrics", "rpc/internal/self", "rpc/internal/link", "internal/reach", "internal/recycle"}},
	{"rpc/internal/gate", []string{"ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/frames", "rpc/internal/link", "rpc/internal/rawio", "internal/keyspace"}},
	{"rpc/internal/server", []string{"rpc/internal/tunnel", "ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/metrics", "rpc/internal/self", "rpc/internal/frames", "rpc/internal/link", "rpc/internal/client", "rpc/internal/gate", "internal/activity", "internal/redis", "internal/dataformat", "internal/recycle"}},
	{"rpc", []string{"ring", "node", "proto", "rpc", "rpc/internal/tunnel", "rpc/internal/wire", "rpc/internal/metrics", "rpc/internal/self", "rpc/internal/link", "rpc/internal/client", "rpc/internal/peers", "rpc/internal/gate", "rpc/internal/rawio", "rpc/internal/epoll", "rpc/internal/keylock", "internal/histogram", "rpc/internal/server", "internal/activity", "internal/plaintext", "internal/redis", "internal/redisfloat", "internal/shell", "internal/deadline", "internal/errlike", "internal/retry", "internal/reach", "internal/keyspace", "internal/redo", "internal/dataformat", "internal/recycle", "internal/burst"}},
	{"sim", []string{"internal/scramble", "ring", "node", "node/store", "proto", "sim", "internal/outfile", "internal/plaintext", "internal/proof", "internal/redis", "internal/typed", "internal/yamlfile", "internal/retry", "internal/reach", "internal/redo"}},
	{"internal/cli", []string{"internal/outfile", "internal/plaintext", "internal/typed"}},
	{"internal/activity", []string{"ring"}},
	{"internal/burst", nil},
	{"internal/deadline", nil},
	{"internal/errlike", nil},
	{"internal/retry", []string{"node/kv", "internal/errlike"}},
	{"internal/keyspace", nil},
	{"internal/redo", nil},
	{"internal/histogram", nil},
	{"internal/hugepages", nil},
	{"internal/keyindex", nil},
	{"internal/prefetch", nil},
	{"internal/recycle", []string{"node/kv"}},
	{"internal/live", nil},
	{"internal/scramble", []string{"ring"}},
	{"internal/outfile", nil},
	{"internal/plaintext", nil},
	{"internal/proof", nil},
	{"internal/shardtable", nil},
	{"internal/shell", nil},
	{"internal/redisfloat", nil},
	{"internal/rdb", nil},
	{"internal/reach", []string{"ring"}},
	{"internal/redis", []string{"ring", "node", "node/kv", "internal/redis", "internal/plaintext", "internal/redisfloat", "internal/keyspace", "internal/redo", "internal/recycle", "internal/keyindex"}},
	{"internal/typed", nil},
	{"internal/yamlfile", []string{"internal/typed"}},
	{"internal/survey", []string{"proto"}},
	{"internal/doctor", []string{"internal/shell"}},
	{"internal/selfcheck", []string{"ring", "node", "proto", "internal/journal", "internal/outfile", "internal/proof"}},
	{"internal/journal", []string{"ring", "node"}},
	{"internal/dash", []string{"ring", "node", "proto", "rpc", "internal/activity", "internal/dash", "internal/doctor", "internal/journal", "internal/redis", "internal/redisfloat", "internal/keyspace"}},
	{"internal/evict", []string{"ring", "node", "rpc", "internal/errlike", "internal/keyspace", "internal/redis", "internal/typed"}},
	{"internal/host", []string{"ring", "node", "node/store", "proto", "rpc", "internal/activity", "internal/dash", "internal/doctor", "internal/evict", "internal/host", "internal/journal", "internal/plaintext", "internal/proof", "internal/redis", "internal/selfcheck", "internal/typed", "internal/reach", "internal/keyspace", "internal/redo", "internal/dataformat"}},
	{"internal/kube", []string{"proto", "internal/host"}},
	{"cmd", []string{"ring", "node", "node/store", "proto", "rpc", "sim", "internal/cli", "internal/kube", "internal/hugepages", "internal/dash", "internal/doctor", "internal/host", "internal/journal", "internal/outfile", "internal/plaintext", "internal/proof", "internal/rdb", "internal/redis", "internal/redisfloat", "internal/shell", "internal/survey", "internal/typed", "internal/yamlfile", "cmd", "internal/errlike", "internal/retry", "internal/keyspace", "internal/redo", "internal/dataformat"}},
	{"internal", []string{"ring", "node", "node/store", "proto", "rpc", "sim", "internal/cli", "internal/dash", "internal/doctor", "internal/host", "internal/journal", "internal/outfile", "internal/plaintext", "internal/proof", "internal/rdb", "internal/redis", "internal/redisfloat", "internal/shell", "internal/typed", "cmd", "internal", "internal/retry", "internal/keyspace", "internal/redo", "internal/dataformat"}},
}

// pureStd lists the standard packages that package ring must not import, because it uses no clocks, randomness, locks,
// goroutines or I/O.
var pureStd = []string{"context", "io", "log", "math/rand", "math/rand/v2", "net", "os", "runtime", "sync", "sync/atomic", "syscall", "time"}

// imports checks rule 4: imports point in one direction, and the core depends only on the standard library. It also
// restricts logging to the outer packages.
func imports(p *pass) {
	for _, f := range p.files {
		for _, spec := range f.Imports {
			path := strings.Trim(spec.Path.Value, `"`)
			p.checkOurs(spec, path)
			p.checkForeign(spec, path)
			if logs(path) && p.name != "" && !within(p.name, "rpc") && !within(p.name, "node/store") && !within(p.name, "cmd") && !within(p.name, "internal") {
				p.ban(spec.Pos(), 4, path, "Events")
			}
		}
	}
}

// checkOurs checks an import from this module against the table in ours.
func (p *pass) checkOurs(spec *ast.ImportSpec, path string) {
	rel, ok := strings.CutPrefix(path, p.module+"/")
	if !ok {
		return
	}
	for _, row := range ours {
		if !within(p.name, row.dir) {
			continue
		}
		// The import's own row must be listed. For example, allowing "node" does not allow "node/store".
		if !slices.Contains(row.imports, folder(rel)) {
			p.ban(spec.Pos(), 4, rel, "only the lower layers of ring <- node <- {rpc, sim} <- cmd")
		}
		return
	}
	p.report(spec.Pos(), "%s is missing from the import table in internal/lint/imports.go (rule 4)", p.name)
}

// folder returns the directory of the first row in ours that contains pkg.
func folder(pkg string) string {
	for _, row := range ours {
		if within(pkg, row.dir) {
			return row.dir
		}
	}
	return pkg
}

// checkForeign checks an import from outside this module. The core and the packages that it imports may import only
// the standard library, and package ring only a part of it.
func (p *pass) checkForeign(spec *ast.ImportSpec, path string) {
	restricted := core(p.name) || p.name == "internal/keyspace" || p.name == "internal/redo" || p.name == "internal/dataformat"
	if !restricted || strings.HasPrefix(path, p.module+"/") {
		return
	}
	if first, _, _ := strings.Cut(path, "/"); strings.Contains(first, ".") {
		p.ban(spec.Pos(), 4, path, "the standard library")
	} else if p.name == "ring" && slices.ContainsFunc(pureStd, func(dir string) bool { return within(path, dir) }) {
		p.ban(spec.Pos(), 4, path, "an argument that the caller passes")
	}
}

// logs reports whether a package writes logs.
func logs(path string) bool {
	return within(path, "log") || within(path, "github.com/rs/zerolog")
}
