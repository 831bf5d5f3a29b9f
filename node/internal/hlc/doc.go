// Package hlc implements the hybrid logical clock that assigns versions to writes (clock.go), and the Timekeeper, which
// keeps the correct time even if the system clock is wrong (timekeeper.go; settle.go and expiry.go for peers). It knows
// nothing about records. Start with Clock.Next.
//
// # Invariants
//
//   - Each version that a Clock assigns is newer than all versions that it has assigned or observed before, whatever
//     the wall clock does. Replicas keep the newer of two records, so a write with an older version would be
//     acknowledged and then ignored (mutant VersionBelow).
//   - Before a Clock assigns a version, an upper bound on that version is on disk. The first invariant therefore also
//     holds across restarts (mutant ClockForgotten).
//   - A Clock neither assigns nor observes a version that is more than MaxAhead ahead of its wall clock. Otherwise one
//     wrong clock could write a value that no other server could overwrite.
//   - Once Clock.Passed has reported that a TTL has expired, it keeps doing so, unless the wall clock is set back by
//     more than MaxAhead or was not trusted at the time.
//
// When a wrong clock makes these invariants impossible to keep, writes fail with kv.ErrClockSkew.
package hlc
