package lint

import (
	"go/ast"
	"slices"
	"strings"
)

// ours says which packages of this module a package, or what lies below it, may import: the arrows of docs/design.md.
// What is not listed here may not exist.
var ours = []struct {
	dir     string
	imports []string
}{
	{"", []string{"ring", "node", "rpc", "internal/host"}}, // what other programs import
	{"ring", nil},
	{"node/kv", []string{"ring", "internal/live"}}, // the packages below node, lowest first
	{"node/internal/mutant", nil},
	{"node/internal/env", []string{"ring", "node/kv"}},
	{"node/internal/hlc", []string{"node/kv", "node/internal/mutant"}},
	{"node/internal/watch", []string{"node/kv"}},
	{"node/internal/overlay", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env"}},
	{"node/internal/replica", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/hlc", "node/internal/watch"}},
	{"node/internal/reconcile", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/replica"}},
	{"node/internal/owner", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/hlc", "node/internal/overlay", "node/internal/replica", "node/internal/reconcile"}},
	{"node/internal/serve", []string{"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/hlc", "node/internal/watch", "node/internal/overlay", "node/internal/replica", "node/internal/owner"}},
	{"node/store", []string{"ring", "node/kv", "node/store"}},
	{"node", []string{
		"ring", "node/kv", "node/internal/mutant", "node/internal/env", "node/internal/hlc", "node/internal/watch", "node/internal/overlay", "node/internal/replica",
		"node/internal/reconcile", "node/internal/owner", "node/internal/serve",
	}},
	{"proto", nil},
	{"rpc/internal/wire", []string{"ring", "node", "proto", "rpc"}},
	{"rpc/internal/metrics", []string{"node", "rpc/internal/wire"}},
	{"rpc/internal/self", []string{"ring", "node", "proto", "rpc/internal/wire"}},
	{"rpc/internal/frames", []string{"rpc/internal/wire"}},
	{"rpc/internal/link", []string{"ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/frames"}},
	{"rpc/internal/client", []string{"ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/metrics", "rpc/internal/self", "rpc/internal/link"}},
	{"rpc/internal/peers", []string{"ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/metrics", "rpc/internal/self", "rpc/internal/link"}},
	{"rpc/internal/gate", []string{"ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/frames", "rpc/internal/link"}},
	{"rpc/internal/server", []string{"ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/metrics", "rpc/internal/self", "rpc/internal/frames", "rpc/internal/link", "rpc/internal/client", "rpc/internal/gate"}},
	{"rpc", []string{"ring", "node", "proto", "rpc", "rpc/internal/wire", "rpc/internal/metrics", "rpc/internal/self", "rpc/internal/link", "rpc/internal/client", "rpc/internal/peers", "rpc/internal/gate", "rpc/internal/server", "internal/plaintext", "internal/redis", "internal/redisfloat", "internal/shell"}},
	{"sim", []string{"ring", "node", "node/store", "proto", "sim", "internal/outfile", "internal/plaintext", "internal/proof", "internal/typed"}},
	{"internal/cli", []string{"internal/outfile", "internal/plaintext", "internal/typed"}},
	{"internal/live", nil},
	{"internal/outfile", nil},
	{"internal/plaintext", nil},
	{"internal/proof", nil},
	{"internal/shell", nil},
	{"internal/redisfloat", nil},
	{"internal/redis", []string{"ring", "node", "node/kv", "internal/redis", "internal/plaintext", "internal/redisfloat"}},
	{"internal/typed", nil},
	{"internal/doctor", []string{"internal/shell"}},
	{"internal/selfcheck", []string{"ring", "node", "proto", "internal/journal", "internal/outfile", "internal/proof"}},
	{"internal/journal", []string{"ring", "node"}},
	{"internal/dash", []string{"ring", "node", "proto", "rpc", "internal/dash", "internal/doctor", "internal/journal", "internal/redis", "internal/redisfloat"}},
	{"internal/host", []string{"ring", "node", "node/store", "proto", "rpc", "internal/dash", "internal/doctor", "internal/host", "internal/journal", "internal/plaintext", "internal/proof", "internal/selfcheck", "internal/typed"}},
	{"cmd", []string{"ring", "node", "node/store", "proto", "rpc", "sim", "internal/cli", "internal/dash", "internal/doctor", "internal/host", "internal/journal", "internal/outfile", "internal/plaintext", "internal/proof", "internal/redis", "internal/redisfloat", "internal/shell", "internal/typed", "cmd"}},
	{"internal", []string{"ring", "node", "node/store", "proto", "rpc", "sim", "internal/cli", "internal/dash", "internal/doctor", "internal/host", "internal/journal", "internal/outfile", "internal/plaintext", "internal/proof", "internal/redis", "internal/redisfloat", "internal/shell", "internal/typed", "cmd", "internal"}},
}

// pureStd are the packages of the standard library that the ring does without, although they are harmless elsewhere: it
// knows no time, chance, locks, goroutines, I/O.
var pureStd = []string{"context", "io", "log", "math/rand", "math/rand/v2", "net", "os", "runtime", "sync", "sync/atomic", "syscall", "time"}

// imports is rule 4: imports point one way, and the core stands on the standard library alone. It also keeps logging at
// the rim.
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

// checkOurs checks an import of a package of this module against the arrows.
func (p *pass) checkOurs(spec *ast.ImportSpec, path string) {
	rel, ok := strings.CutPrefix(path, p.module+"/")
	if !ok {
		return
	}
	for _, row := range ours {
		if !within(p.name, row.dir) {
			continue
		}
		// A package may be imported if its own row's folder is allowed: "node" does not open "node/store".
		if !slices.Contains(row.imports, folder(rel)) {
			p.ban(spec.Pos(), 4, rel, "what stands left of it in ring <- node <- {rpc, sim} <- cmd")
		}
		return
	}
	p.report(spec.Pos(), "%s has no place among the packages of docs/design.md (rule 4)", p.name)
}

// folder returns the first folder of the table that holds a package.
func folder(pkg string) string {
	for _, row := range ours {
		if within(pkg, row.dir) {
			return row.dir
		}
	}
	return pkg
}

// checkForeign checks an import from elsewhere: the core has none, and the ring not even all of the standard library.
func (p *pass) checkForeign(spec *ast.ImportSpec, path string) {
	if !core(p.name) || strings.HasPrefix(path, p.module+"/") {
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
