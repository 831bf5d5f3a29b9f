// Package hlc implements the hybrid logical clock that assigns versions to writes, and the Timekeeper, which keeps the
// correct time even if the system clock is wrong.
//
// It knows nothing about records. Start with Clock.Next.
package hlc
