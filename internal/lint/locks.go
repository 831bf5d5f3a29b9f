package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/types/typeutil"
)

// A package may lock its mutexes only in lockFile and in files whose names start with lockPart.
const (
	lockFile = "state.go"
	lockPart = "state_"
)

// locks checks rule 5: mutexes are locked only in the state files, and code in those files calls nothing that can
// block, either directly or indirectly.
func locks(p *pass) {
	ports := p.graph.reach("Peers", "Runtime", "Store")
	for _, f := range p.files {
		file := filepath.Base(p.Fset.Position(f.Package).Filename)
		inLockFile := file == lockFile || strings.HasPrefix(file, lockPart)
		ast.Inspect(f, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			callee, ok := typeutil.Callee(p.TypesInfo, call).(*types.Func)
			if !ok {
				return true
			}
			if !inLockFile && isLock(callee) {
				p.ban(call.Pos(), 5, "taking a mutex outside "+lockFile, "a small method of "+p.name+"/"+lockFile)
			}
			if inLockFile {
				if port, ok := ports(callee.Origin()); ok {
					p.ban(call.Pos(), 5, "a call of "+port+" in "+file, "a call from outside the state file, where no lock is held")
				}
			}
			return true
		})
	}
}

// isLock reports whether f takes a lock of package sync.
func isLock(f *types.Func) bool {
	return f.Pkg() != nil && f.Pkg().Path() == "sync" && slices.Contains([]string{"Lock", "RLock", "TryLock", "TryRLock"}, f.Name())
}

// boundMark starts a comment that explains why a loop terminates, if its header does not show that.
const boundMark = "Bound: "

// boundedLoops checks rule 6: a loop that calls a peer must be bounded. A loop counts as bounded if it ranges over
// anything but an iterator of unknown length, if its condition compares integers, or if it has a "Bound: ..." comment
// above or on its first line. Reviewers must check that the bound comes from Config.
func boundedLoops(p *pass) {
	peers := p.graph.reach("Peers")
	stated := p.linesWith(boundMark)
	p.inspect(func(n ast.Node) {
		var body *ast.BlockStmt
		switch n := n.(type) {
		case *ast.ForStmt:
			if !p.compares(n.Cond) {
				body = n.Body
			}
		case *ast.RangeStmt:
			if p.isEndless(n.X) {
				body = n.Body
			}
		}
		if body == nil {
			return
		}
		at := p.Fset.Position(n.Pos())
		if stated[position{at.Filename, at.Line}] || stated[position{at.Filename, at.Line - 1}] {
			return
		}
		if port, ok := p.firstCall(body, peers); ok {
			p.ban(n.Pos(), 6, "an unbounded loop around "+port,
				"a loop that counts up to a field of Config, or a comment `"+boundMark+"...` that explains why it terminates")
		}
	})
}

// firstCall finds the first call in body that ports matches, and returns the interface method that the call reaches.
func (p *pass) firstCall(body *ast.BlockStmt, ports func(*types.Func) (string, bool)) (port string, found bool) {
	ast.Inspect(body, func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok && !found {
			if callee, ok := typeutil.Callee(p.TypesInfo, call).(*types.Func); ok {
				port, found = ports(callee.Origin())
			}
		}
		return !found
	})
	return port, found
}

// isEndless reports whether e is an iterator that might not terminate. The iterators of package slices always
// terminate.
func (p *pass) isEndless(e ast.Expr) bool {
	if _, ok := p.TypesInfo.TypeOf(e).Underlying().(*types.Signature); !ok {
		return false
	}
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return true
	}
	callee := typeutil.Callee(p.TypesInfo, call)
	return callee == nil || callee.Pkg() == nil || callee.Pkg().Path() != "slices"
}

// position is a line of a file.
type position struct {
	file string
	line int
}

// linesWith returns the last line of each comment that contains a line starting with mark.
func (p *pass) linesWith(mark string) map[position]bool {
	lines := make(map[position]bool)
	for _, f := range p.files {
		for _, group := range f.Comments {
			if slices.ContainsFunc(group.List, func(c *ast.Comment) bool { return strings.HasPrefix(c.Text, "// "+mark) }) {
				at := p.Fset.Position(group.End())
				lines[position{at.Filename, at.Line}] = true
			}
		}
	}
	return lines
}

// compares reports whether a loop condition contains an integer comparison.
func (p *pass) compares(cond ast.Expr) (found bool) {
	if cond == nil {
		return false
	}
	ast.Inspect(cond, func(n ast.Node) bool {
		if b, ok := n.(*ast.BinaryExpr); ok && slices.Contains([]token.Token{token.LSS, token.LEQ, token.GTR, token.GEQ, token.NEQ}, b.Op) {
			if t, ok := p.TypesInfo.TypeOf(b.X).Underlying().(*types.Basic); ok && t.Info()&types.IsInteger != 0 {
				found = true
			}
		}
		return !found
	})
	return found
}
