package redis

import "github.com/chordkv/chord/internal/contract/feed"

const errOffset Error = "ERR offset is out of range"

func getRange(args [][]byte) (Change, error) {
	from, ok := ParseInt(args[1])
	to, ok2 := ParseInt(args[2])
	if !ok || !ok2 {
		return nil, ErrInteger
	}
	return func(v *Value, w *Reply) {
		if err := v.plain(); err != nil {
			w.Fail(err)
			return
		}
		w.Bulk(part(v.bytes, from, to))
	}, nil
}

// part returns the bytes between two inclusive offsets. Negative offsets count from the end.
func part(b []byte, from, to int64) []byte {
	n := int64(len(b))
	if from < 0 && to < 0 && from > to {
		return nil
	}
	if from < 0 {
		from = max(from+n, 0)
	}
	if to < 0 {
		to = max(to+n, 0)
	}
	if to = min(to, n-1); from > to {
		return nil
	}
	return b[from : to+1]
}

// writeAt copies part into the string at an offset, and pads the string if necessary.
func (v *Value) writeAt(offset int, part []byte) error {
	b, err := v.extend(offset + len(part))
	if err == nil {
		copy(b[offset:], part)
	}
	return err
}

func setRange(args [][]byte) (Change, error) {
	at, ok := ParseInt(args[1])
	switch {
	case !ok:
		return nil, ErrInteger
	case at < 0:
		return nil, errOffset
	}
	b := args[2]
	return func(v *Value, w *Reply) {
		switch err := v.plain(); {
		case err != nil:
			w.Fail(err)
			return
		case len(b) == 0: // an empty string does not create the key
		case at > int64(v.backing.Sizes.Most-len(b)): // check before allocating
			w.Fail(ErrStringTooLong)
			return
		default:
			if err := v.writeAt(int(at), b); err != nil {
				w.Fail(err)
				return
			}
			v.notify(feed.SetRange)
		}
		w.Integer(int64(v.size))
	}, nil
}
