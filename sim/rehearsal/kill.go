package rehearsal

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// recordTolerance is the stated range around a calculated number of records. It allows for writes since the records
// were counted, and for records that servers have not removed yet.
const recordTolerance = 0.03

func aboutRecords(x float64) Span {
	return Span{x * (1 - recordTolerance), x, x * (1 + recordTolerance)}
}

func (m *model) killAddrs(ctx context.Context, addrs []string, a *Answer) error {
	var victims []int
	for _, addr := range addrs {
		i, err := m.find(addr)
		switch {
		case err != nil:
			return err
		case m.Servers[i].Down:
			return mismatch("%s is already down", addr)
		case !slices.Contains(victims, i):
			victims = append(victims, i)
		}
	}
	return m.kill(ctx, victims, a)
}

func (m *model) killZone(ctx context.Context, zone string, a *Answer) error {
	var victims []int
	for i, s := range m.Servers {
		if s.Zone == zone && !s.Down {
			victims = append(victims, i)
		}
	}
	switch named := slices.DeleteFunc(m.zones(), func(z string) bool { return z == "" }); {
	case len(named) == 0:
		return mismatch("the ring has no zones")
	case !slices.Contains(named, zone):
		return mismatch("the ring has no zone %q; its zones are %s", zone, list(named))
	case len(victims) == 0:
		return mismatch("all servers in zone %q are already down", zone)
	}
	return m.kill(ctx, victims, a)
}

// kill rehearses the simultaneous and permanent loss of some servers that are up.
func (m *model) kill(ctx context.Context, victims []int, a *Answer) error {
	failed := m.down()
	for _, v := range victims {
		failed[v] = true
	}
	f := m.fail(failed)
	m.tellAvailability(f, a)
	if err := m.tellFailover(ctx, victims, f, a); err != nil {
		return err
	}
	m.tellCopying(f, a)
	for i, s := range m.Servers {
		a.Holdings = append(a.Holdings, Holding{s.Addr, s.Zone, m.held[i].records, aboutRecords(f.held[i].records)})
	}
	m.tellFullest(f.held, a)
	m.tellExposure(f, a)
	a.cannotKnow("how much the copying and other programs on these machines slow clients down")
	return nil
}

func (m *model) tellAvailability(f *failure, a *Answer) {
	a.figure("unavailable_share", Calculated, exactly(f.noQuorum))
	a.figure("lost_share", Calculated, exactly(f.lost))
	switch {
	case f.noQuorum == 0:
		a.say("No key loses its quorum.")
	case m.ForgetDead > 0:
		a.say("%s of the keys lose their quorum. They are unavailable until enough servers return, or for %s (--forget-dead), "+
			"after which they continue with the remaining replicas and may lose recent writes.", percent(f.noQuorum), duration(m.ForgetDead.Seconds()))
	default:
		a.say(`%s of the keys lose their quorum. They are unavailable until enough servers return or you run "chord recover".`, percent(f.noQuorum))
	}
	if f.lost > 0 {
		a.also("%s of the keys have no replica left, and are lost unless a server returns with its data.", percent(f.lost))
	}
	if f.degraded > 0 {
		a.figure("below_quorum_setting_share", Calculated, exactly(f.degraded))
		a.also("%s of the keys keep a majority, but have fewer replicas than --write-quorum or --read-quorum requires, "+
			"so those operations fail until the replicas are restored.", percent(f.degraded))
	}
}

// tellFailover simulates both ways in which servers fail, and reports how long clients wait.
func (m *model) tellFailover(ctx context.Context, victims []int, f *failure, a *Answer) error {
	a.figure("failover_share", Calculated, exactly(f.failover))
	if f.failover == 0 {
		if f.noQuorum < 1-1e-9 {
			a.also("No key that keeps its quorum needs a new owner, so no failover was simulated.")
		}
		return nil
	}
	var waits [2]Span
	for i, stop := range []func(*sim.Host){(*sim.Host).Kill, (*sim.Host).Crash} {
		var err error
		waits[i], err = m.simulate(ctx, trial{affected: victims, together: true, act: func(_ *sim.World, hosts []*sim.Host) error {
			for _, h := range hosts {
				stop(h)
			}
			return nil
		}})
		if err != nil {
			return err
		}
	}
	a.figure("wait_after_crash_seconds", Simulated, waits[0])
	a.figure("wait_after_silence_seconds", Simulated, waits[1])
	// Even after a crash, a few clients wait for a timeout, which few runs may not show. Only one limit is stated.
	longest := Span{0, unknown, max(waits[0].High, waits[1].High)}
	a.figure("wait_seconds", Simulated, longest)
	a.also("%s of the keys need a new owner, and requests for them wait until it is elected.", percent(f.failover))
	a.also("In simulation, clients wait %s.", waitText(longest))
	if waits[0].Expected < waits[1].Expected {
		a.also("They usually wait less if a server's process crashes than if its machine goes silent.")
	}
	return nil
}

func (m *model) tellCopying(f *failure, a *Answer) {
	a.figure("copied_records", Calculated, aboutRecords(f.copied.records))
	a.figure("copied_bytes", Calculated, Span{unknown, f.copied.bytes, unknown})
	if f.copied.records == 0 {
		a.say("Nothing is copied.")
	} else {
		a.say("The remaining servers copy %s (about %s).", counted(f.copied.records, "record"), size(f.copied.bytes))
		m.tellRestoreTime(f, a)
	}
	if f.short > 0 {
		a.also("%s of the keys stay short of replicas until a server returns or joins.", percent(f.short))
	}
}

// tellRestoreTime reports when the copying is finished. The grace period and --repair-rate give a lower bound. An
// estimate needs a rate, and there is no upper bound.
func (m *model) tellRestoreTime(f *failure, a *Answer) {
	c, rate := m.config(), m.copyRate()
	restored, longest := Span{0, 0, unknown}, time.Duration(0)
	for i, s := range m.Servers {
		if f.sent[i].records == 0 {
			continue
		}
		least, most := time.Duration(0), node.DefaultConfig().Grace
		if s.Grace != nil {
			least, most = *s.Grace, *s.Grace
		}
		longest = max(longest, most)
		restored.Expected = max(restored.Expected, most.Seconds()+f.sent[i].bytes/rate)
		if f.deferred[i].records == 0 {
			continue
		}
		limited := 0.0
		if m.RepairRate > 0 { // each concurrent repair sends a batch before it pauses
			limited = max(0, f.deferred[i].bytes-float64(c.RepairArcs*c.BatchBytes)) / float64(m.RepairRate)
		}
		restored.Low = max(restored.Low, least.Seconds()+limited)
	}
	a.figure("restored_seconds", Calculated, restored)
	a.also("They first wait up to %s for the failed replicas to return.", duration(longest.Seconds()))
	m.tellCopyTime("The copying is finished", restored, a)
}

// copyRate returns the bytes per second at which one server is expected to copy records, or NaN.
func (m *model) copyRate() float64 {
	switch {
	case m.RepairRate > 0 && (m.CopyRate == 0 || m.RepairRate < m.CopyRate):
		return float64(m.RepairRate)
	case m.CopyRate > 0:
		return float64(m.CopyRate)
	}
	return unknown
}

func (m *model) tellCopyTime(subject string, seconds Span, a *Answer) {
	switch rate := m.copyRate(); {
	case rate == float64(m.RepairRate):
		a.also("%s after about %s if the servers reach their --repair-rate of %s/s.", subject, duration(seconds.Expected), size(rate))
	case rate > 0:
		a.also("%s after about %s, at the %s/s at which this ring has copied before.", subject, duration(seconds.Expected), size(rate))
	default:
		a.cannotKnow("how long the copying takes, because no copy rate was measured (set copy-rate in ring.yaml)")
	}
}

// tellFullest names the server that stores the most afterward, and the servers that run out of space.
func (m *model) tellFullest(after []amount, a *Answer) {
	fullest := 0
	var overflow []string
	for i, s := range m.Servers {
		if after[i].records > after[fullest].records {
			fullest = i
		}
		if s.UsedBytes+s.FreeBytes > 0 && m.spaceFor(i, after[i]) > float64(s.UsedBytes+s.FreeBytes) {
			overflow = append(overflow, s.Addr)
		}
	}
	if after[fullest].records > m.held[fullest].records+0.5 {
		a.also("The fullest server is then %s, with %s (now %s).",
			m.Servers[fullest].Addr, counted(after[fullest].records, "record"), count(m.held[fullest].records))
	}
	a.figure("servers_out_of_space", Calculated, exactly(float64(len(overflow))))
	if len(overflow) > 0 {
		a.also("Warning: %s would run out of space, and refuse writes.", list(overflow))
	}
}

// spaceFor estimates the disk or memory that a server needs for some data. Memory use is proportional to the data. Disk
// use also includes logs, which do not grow with the data.
func (m *model) spaceFor(server int, data amount) float64 {
	used, measured := float64(m.Servers[server].UsedBytes), m.held[server].bytes/m.Growth
	if m.Servers[server].Store == storeMemory && measured > 0 && used > 0 {
		return used * data.bytes / measured
	}
	return used + data.bytes - measured
}

func (m *model) tellExposure(f *failure, a *Answer) {
	addr, during := f.during.worstServer()
	a.figure("next_failure_share", Calculated, exactly(during))
	switch {
	case during > 0:
		a.say("Until the replicas are restored, the worst further failure is %s, which would cost %s of all keys their quorum.", addr, percent(during))
	case f.noQuorum < 1-1e-9:
		a.say("No further failure of one server would cost any key its quorum.")
	default:
		return
	}
	if zone, share := f.after.worstZone(); share > 0 {
		a.figure("next_zone_failure_share", Calculated, exactly(share))
		a.also("Even after any copying, losing zone %s would cost %s of all keys their quorum.", zone, percent(share))
	}
}
