package kv

import (
	"math"
	"strconv"
	"time"
)

// CheckCondition checks the operation's condition against the given record, which must be the key's current record.
// CheckCondition returns a ConditionError if the condition does not hold.
func (o *Op) CheckCondition(latest *Record) error {
	found := latest.Exists()
	switch {
	case o.If == IfAbsent && found:
		return Unmet(Exists, latest)
	case (o.If == IfPresent || o.If == IfVersion || o.Kind == OpTouch) && !found:
		return Unmet(Missing, latest)
	case o.If == IfVersion && latest.Version != o.Version:
		return Unmet(Changed, latest)
	}
	return nil
}

// Combine applies the operation to the given record, which must be the key's current record. Its first result is the
// new value to store. Its second result is the value for Result.Number: the sum after an increment, or the new length
// after an append or prepend.
func (o *Op) Combine(latest *Record) (value []byte, number int64, err error) {
	switch {
	case latest.Manifest && o.Kind.Builds():
		return nil, 0, Unmet(Chunked, latest)
	case latest.Exists() && latest.Form != Plain && o.Kind.Builds() && o.Kind != OpTouch:
		return nil, 0, Unmet(WrongForm, latest)
	}
	switch o.Kind {
	case OpPut, OpManifest:
		return o.Value, 0, nil
	case OpTouch:
		return latest.Value, 0, nil
	case OpIncrement:
		if number, err = o.add(latest); err != nil {
			return nil, 0, err
		}
		return strconv.AppendInt(nil, number, 10), number, nil
	case OpAppend:
		value = append(append(make([]byte, 0, len(latest.Value)+len(o.Value)), latest.Value...), o.Value...)
	case OpPrepend:
		value = append(append(make([]byte, 0, len(latest.Value)+len(o.Value)), o.Value...), latest.Value...)
	}
	return value, int64(len(value)), nil
}

// add returns the value that results from an increment.
func (o *Op) add(latest *Record) (int64, error) {
	n := o.Initial
	if latest.Exists() {
		var err error
		n, err = strconv.ParseInt(string(latest.Value), 10, 64)
		if err != nil || o.Unsigned && n < 0 || o.Strict && string(strconv.AppendInt(nil, n, 10)) != string(latest.Value) {
			return 0, Unmet(NotNumber, latest)
		}
	}
	if o.Add > 0 && n > math.MaxInt64-o.Add || o.Add < 0 && n < math.MinInt64-o.Add {
		return 0, Unmet(Overflow, latest)
	}
	if o.Unsigned {
		return max(n+o.Add, 0), nil
	}
	return n + o.Add, nil
}

// Unmet builds the ConditionError for an operation whose condition was not met. The first argument is the reason for
// the rejection, and the second argument is the key's current record.
func Unmet(c Conflict, latest *Record) error {
	return &ConditionError{Conflict: c, Found: latest.Exists(), Version: latest.Version}
}

// Show fills r with the result of a get, by copying the value and metadata of the given record. The remaining TTL is
// calculated from the given time. If the last argument is true, Show copies only the metadata.
func (r *Result) Show(now time.Time, newest *Record, bare bool) {
	r.Version, r.Expires = newest.Version, newest.Expires
	if r.Found = newest.Exists(); !r.Found {
		return
	}
	r.Flags, r.Form, r.Size = newest.Flags, newest.Form, len(newest.Value)
	if r.Manifest = newest.Manifest; !bare {
		r.Value = newest.Value
	}
	if r.Expires != 0 {
		left := max(r.Expires-now.UnixMilli(), 1) // not 0, because the value has not expired yet
		r.Left = time.Duration(min(left, MaxTTL.Milliseconds())) * time.Millisecond
	}
}
