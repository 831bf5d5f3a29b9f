// Command apicheck compares the Go API of the working tree with that of each release, using apidiff. It prints the
// incompatible changes, and exits with 1 if there are any:
//
//	go -C tools run ./apicheck [-latest]
//
// It finds changes that the tests of internal/released cannot see, such as a struct that is no longer comparable.
package main

import (
	_ "embed"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chordkv/chord/tools/internal/accessor"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

type release struct {
	commit string
	// typesMoved is true if types have since moved to other packages and left aliases. apidiff reports every use of such
	// a type as changed, so changed types are ignored. The later releases have the same names, and cover their types.
	typesMoved bool
}

// releases lists the oldest first.
var releases = []release{
	{"133ab21", true},
	{"8c8b22b", true},
	{"a0ab3395", true},
	{"2c016d55", false},
	{"ec927ce1", false},
	{"271a8bd2", false},
	{"b9519aa5", false},
	{"633a7a39", false},
}

//go:embed known.txt
var known string

// root is relative to tools/, where `go -C tools run` starts the program.
const root = ".."

func main() {
	latest := flag.Bool("latest", false, "compare only with the latest release, because each release has to be compiled")
	flag.Parse()
	log.SetFlags(0)
	selected := releases
	if *latest {
		selected = releases[len(releases)-1:]
	}
	current, err := load(root)
	if err != nil {
		log.Fatal(err)
	}
	failed := false
	for _, r := range selected {
		released, err := loadCommit(r.commit)
		if err != nil {
			log.Fatalf("%s: %v", r.commit, err)
		}
		changes := r.incompatible(released, current)
		fmt.Printf("%s: %d packages, %d new incompatible changes\n", r.commit, len(released.Packages), len(changes))
		for _, change := range changes {
			fmt.Println("  ", change)
			failed = true
		}
	}
	if failed {
		os.Exit(1)
	}
}

func (r release) incompatible(released, current *apidiff.Module) []string {
	var changes []string
	for _, change := range apidiff.ModuleChanges(released, current).Changes {
		moved := r.typesMoved && strings.Contains(change.Message, ": changed from ")
		listed := strings.Contains(known, r.commit+" "+change.Message+"\n")
		if !change.Compatible && !moved && !listed {
			changes = append(changes, change.Message)
		}
	}
	slices.Sort(changes)
	return changes
}

func loadCommit(commit string) (*apidiff.Module, error) {
	dir, err := os.MkdirTemp("", "apicheck")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	archive := filepath.Join(dir, "source.tar")
	for _, args := range [][]string{{"git", "-C", root, "archive", "-o", archive, commit}, {"tar", "-xf", archive, "-C", dir}} {
		out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("unpack the commit, which needs a full clone: %w\n%s", err, out)
		}
	}
	return load(dir)
}

// load returns the packages of the module in dir that other modules can import.
func load(dir string) (*apidiff.Module, error) {
	// With -trimpath, the build cache does not depend on the directory.
	cfg := &packages.Config{Dir: dir, Mode: packages.NeedName, BuildFlags: []string{"-trimpath"}}
	all, err := packages.Load(cfg, "./...")
	if err != nil {
		return nil, err
	}
	var public []string
	for _, pkg := range all {
		if pkg.Name != "main" && !strings.Contains(pkg.PkgPath+"/", "/internal/") {
			public = append(public, pkg.PkgPath)
		}
	}
	cfg.Mode |= packages.NeedTypes | packages.NeedModule
	pkgs, err := packages.Load(cfg, public...)
	if err != nil {
		return nil, err
	}
	problems := packages.PrintErrors(pkgs)
	if problems > 0 || len(pkgs) == 0 {
		return nil, fmt.Errorf("%s does not compile", dir)
	}
	module := &apidiff.Module{Path: pkgs[0].Module.Path}
	for _, pkg := range pkgs {
		accessor.Hide(pkg.Types)
		module.Packages = append(module.Packages, pkg.Types)
	}
	return module, nil
}
