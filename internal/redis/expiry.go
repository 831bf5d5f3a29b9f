package redis

import (
	"math"
	"time"

	"github.com/chordkv/chord/node"
)

// expiry is the time at which a value expires. The zero value means never.
type expiry struct {
	in time.Duration // relative to now, by the clock of the key's owner
	at int64         // absolute, in Unix milliseconds
}

func (e expiry) never() bool { return e == expiry{} }

// past reports whether the time has passed.
func (e expiry) past(now int64) bool { return e.in < 0 || e.at != 0 && e.in == 0 && e.at <= now }

// millis returns the remaining time in milliseconds.
func (e expiry) millis(now int64) int64 {
	if e.in != 0 {
		return e.in.Milliseconds()
	}
	return e.at - now
}

// when returns the time in Unix milliseconds.
func (e expiry) when(now int64) int64 {
	if e.at != 0 {
		return e.at
	}
	return now + e.in.Milliseconds()
}

// op returns the expiry as the fields of a [node.Op].
func (e expiry) op() (ttl time.Duration, expires int64) {
	switch {
	case e.never():
		return node.Forever, 0
	case e.in != 0:
		return e.in, 0
	}
	return 0, e.at
}

// longTTL describes the commands that set an expiry.
const longTTL = "an expiry after the year 9999 is rejected"

// storedExpiry returns the expiry of a value that was read.
func storedExpiry(r *node.Result, now int64) expiry {
	if r.Expires-now >= node.MaxTTL.Milliseconds() { // too far away for r.Left
		return expiry{at: r.Expires}
	}
	return expiry{in: r.Left, at: r.Expires}
}

// scale is the unit and origin of a time argument.
type scale struct {
	unit  time.Duration
	since bool // the argument is a Unix time, not a duration
}

var (
	inSeconds = scale{unit: time.Second}
	inMillis  = scale{unit: time.Millisecond}
	atSeconds = scale{unit: time.Second, since: true}
	atMillis  = scale{unit: time.Millisecond, since: true}
)

// parseExpiry parses the expiry argument of SET and its relatives, which must be positive.
func parseExpiry(name string, arg []byte, s scale) (expiry, error) {
	n, ok := ParseInt(arg)
	switch {
	case !ok:
		return expiry{}, ErrInteger
	case n <= 0:
		return expiry{}, badExpiry(name)
	}
	return s.expiry(name, n)
}

// expiry converts a time argument. A TTL above [node.MaxTTL] becomes an absolute time, by this server's clock.
func (s scale) expiry(name string, n int64) (expiry, error) {
	per, now := s.unit.Milliseconds(), time.Now().UnixMilli()
	if n > math.MaxInt64/per || n < math.MinInt64/per || !s.since && n*per > math.MaxInt64-now {
		return expiry{}, badExpiry(name)
	}
	n *= per
	at := n
	if !s.since {
		at += now
	}
	switch {
	case at > node.MaxExpires:
		return expiry{}, badExpiry(name) + ": the key would expire after the year 9999; use an earlier time, or no TTL"
	case s.since, n > node.MaxTTL.Milliseconds():
		return expiry{at: max(at, 1)}, nil // 0 would be never
	case n <= 0:
		return expiry{in: -1}, nil
	}
	return expiry{in: time.Duration(n) * time.Millisecond}, nil
}

func badExpiry(name string) Error {
	return Error("ERR invalid expire time in '" + name + "' command")
}
