package main

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/pprof"

	"github.com/chordkv/chord/internal/input/outfile"
)

// profiles are what --cpuprofile and --memprofile write.
type profiles struct {
	cpu *outfile.File
	mem string
}

// startProfiles begins what the flags ask for.
func (a *app) startProfiles() error {
	a.profiles.mem = a.globals.memProfile
	if a.globals.cpuProfile == "" {
		return nil
	}
	f, err := outfile.Create(a.globals.cpuProfile)
	if err != nil {
		return fmt.Errorf("--cpuprofile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		f.Discard()
		return fmt.Errorf("--cpuprofile: %w", err)
	}
	a.profiles.cpu = f
	return nil
}

// stopProfiles completes the files.
func (a *app) stopProfiles() error {
	var errs []error
	if f := a.profiles.cpu; f != nil {
		pprof.StopCPUProfile()
		if err := f.Commit(); err != nil {
			errs = append(errs, fmt.Errorf("--cpuprofile: %w", err))
		}
	}
	if path := a.profiles.mem; path != "" {
		if err := writeHeap(path); err != nil {
			errs = append(errs, fmt.Errorf("--memprofile: %w", err))
		}
	}
	a.profiles = profiles{}
	return errors.Join(errs...)
}

func writeHeap(path string) error {
	f, err := outfile.Create(path)
	if err != nil {
		return err
	}
	defer f.Discard()
	runtime.GC() // what is counted is what was live at the last collection
	if err := pprof.Lookup("allocs").WriteTo(f, 0); err != nil {
		return err
	}
	return f.Commit()
}
