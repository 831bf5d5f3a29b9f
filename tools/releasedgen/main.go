package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"golang.org/x/tools/go/packages"
)

// target is relative to tools/, where `go -C tools run` starts the program.
const target = "../internal/released"

func main() {
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: go -C tools run ./releasedgen COMMIT")
		os.Exit(2)
	}
	if err := run(flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "releasedgen:", err)
		os.Exit(1)
	}
}

func run(commit string) (err error) {
	work, err := os.MkdirTemp("", "releasedgen")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	checkout := filepath.Join(work, "checkout")
	if err := git("worktree", "add", "--quiet", "--detach", checkout, commit); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, git("worktree", "remove", "--force", checkout)) }()

	pkgs, err := packages.Load(&packages.Config{
		Dir:  checkout,
		Mode: packages.NeedName | packages.NeedTypes | packages.NeedImports | packages.NeedDeps,
	}, "./...")
	if err != nil {
		return err
	}
	if packages.PrintErrors(pkgs) > 0 {
		return fmt.Errorf("%s does not compile", commit)
	}
	pkgs = slices.DeleteFunc(pkgs, private)
	seen, err := observe(checkout, pkgs)
	if err != nil {
		return err
	}
	for _, pkg := range pkgs {
		text, err := newFile(pkg.Types, seen).write(commit)
		if err != nil {
			return fmt.Errorf("%s: %w", pkg.PkgPath, err)
		}
		if err := os.WriteFile(filepath.Join(target, pkg.Name+"_test.go"), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// private reports whether other modules cannot import a package.
func private(pkg *packages.Package) bool {
	return pkg.Name == "main" || internal(pkg.PkgPath)
}

// git runs a command of git.
func git(args ...string) error {
	cmd := exec.Command("git", args...)
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
