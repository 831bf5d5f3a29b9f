package doctor

import (
	"fmt"
	"strings"
	"time"
)

// clock finds the servers that reject writes because they cannot trust their clocks.
func clock(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		do := []Step{p.setClock()}
		if strings.Contains(p.ClockError, "was set back") {
			do = append(do, Step{On: p.machine(), Text: "if the clock is correct now, writes resume when it reaches the time that it showed before it was set back. To resume sooner, stop the server, " +
				`delete the file "clock" in its data directory, and start the server; then only keys written while the clock was ahead stay blocked`})
		}
		return p.found("is rejecting writes because of clock skew", p.ClockError, do...), p.ClockError != ""
	})
}

// clockOff finds the servers whose clocks disagree with the majority.
func clockOff(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		off, which := time.Duration(p.ClockOffMS)*time.Millisecond, "ahead of"
		if off < 0 {
			off, which = -off, "behind"
		}
		return p.found("has a skewed clock", fmt.Sprintf("its clock is %v %s most other servers, so it uses their time instead", off.Round(100*time.Millisecond), which),
			p.setClock()), off > 0 && p.ClockError == ""
	})
}

func (p *Process) setClock() Step {
	set := Step{On: p.machine(), Text: "synchronize the clock with NTP"}
	if p.unit() != "" {
		set.Command = "sudo timedatectl set-ntp true"
	}
	return set
}
