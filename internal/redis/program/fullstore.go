package program

import "slices"

// scriptWrote applies Redis's rule for scripts at maxmemory, after a script's write command has succeeded. Only the
// first write of a script can be rejected, and none if the script has the flag allow-oom. Job queues depend on that:
// their workers remove a job and then record its result in the same script.
func (b *batch) scriptWrote() {
	sc, operands := &b.script, b.current.operands
	if sc.exempt {
		for _, e := range operands {
			e.value.ExemptScript()
		}
	}
	// If the first write has added data, the whole script must remain subject to rejection.
	if !sc.wrote {
		grown := slices.ContainsFunc(operands, func(e *entry) bool { return e.value.Grown() })
		sc.wrote, sc.exempt = true, sc.exempt || !grown
	}
}
