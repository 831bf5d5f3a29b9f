package kv

import (
	"fmt"
	"time"
)

// Once a record has expired, every replica treats it as a tombstone with the same version, in reads and in conditions.
// Each server removes the value from its store later, independently of the others. See docs/decisions/0011-expiry.md.

// Forever is a special value for Op.TTL that clears a key's expiry. It is needed only for operations that would
// otherwise keep the key's existing expiry, such as an increment.
const Forever time.Duration = -1

// MaxTTL is the longest finite Op.TTL. Use Op.Expires for a later expiry.
const MaxTTL = 100 * 365 * 24 * time.Hour

// MaxExpires is the highest allowed value of Op.Expires: the last millisecond of the year 9999 UTC. The limit exists
// because export files store expiry times in RFC 3339 format, which cannot represent later years.
const MaxExpires int64 = 253402300799999

// Expiring reports whether the operation sets an expiry, that is, whether o.TTL or o.Expires is not zero.
func (o *Op) Expiring() bool { return o.TTL != 0 || o.Expires != 0 }

// KeepsExpiry reports whether the operation keeps the key's existing expiry when it writes the new value. The result is
// always false for OpManifest, because that operation writes a large value that is split into blocks, and large values
// never expire.
func (o *Op) KeepsExpiry() bool {
	return !o.Expiring() && o.Kind != OpManifest && (o.Kind > OpDelete || o.If == IfVersion)
}

// Expiry returns the time at which the written value expires, in Unix milliseconds, or 0 if the value never expires.
// The argument v is the version that was assigned to the write. The result depends only on the operation and v, so a
// retry gets the same expiry. Do not call Expiry if KeepsExpiry returns true.
func (o *Op) Expiry(v Version) int64 {
	if o.TTL > 0 {
		return v.Millis() + int64((o.TTL+time.Millisecond-1)/time.Millisecond)
	}
	return o.Expires
}

// CheckExpiry validates o.TTL and o.Expires. If either is invalid, it returns an error that wraps ErrInvalid. The time
// argument is ignored.
func (o *Op) CheckExpiry(time.Time) error {
	switch {
	case o.Kind == OpTouch && !o.Expiring():
		return fmt.Errorf("%w: touch requires a TTL", ErrInvalid)
	case !o.Expiring():
		return nil
	case o.Reads() || o.Kind == OpDelete || o.Kind == OpManifest:
		return fmt.Errorf("%w: %v does not accept a TTL", ErrInvalid, o.Kind)
	case o.TTL != 0 && o.Expires != 0:
		return fmt.Errorf("%w: set either a TTL or an expiry time, not both", ErrInvalid)
	case o.Expires < 0:
		return fmt.Errorf("%w: the expiry time must be positive, but is %d", ErrInvalid, o.Expires)
	case o.TTL < Forever:
		return fmt.Errorf("%w: the TTL must be positive, but is %v", ErrInvalid, o.TTL)
	case o.TTL > 0 && o.TTL < time.Millisecond:
		return fmt.Errorf("%w: the TTL must be at least 1ms, but is %v", ErrInvalid, o.TTL)
	case o.TTL > MaxTTL:
		return fmt.Errorf("%w: TTL %v exceeds the maximum of %v", ErrInvalid, o.TTL, MaxTTL)
	case o.Expires > MaxExpires:
		return fmt.Errorf("%w: the expiry time %d (in Unix milliseconds) is after the year 9999", ErrInvalid, o.Expires)
	}
	return nil
}
