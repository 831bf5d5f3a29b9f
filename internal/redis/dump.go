package redis

import (
	"errors"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/node"
)

const dumpDiffers = "limited in size, and to the types that Chord has; see [DUMP and RESTORE](#dump-and-restore)"

var dumpCommands = []Command{
	{
		Name: "dump", Syntax: "key", Arity: 2, Flags: ReadOnly, Keys: oneKey, Group: "generic", Since: "2.6.0",
		Differs:  dumpDiffers,
		ParseKey: always(dumpKey),
	},
	{
		Name: "restore", Syntax: "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]", Arity: -4,
		Flags: Write | DenyOOM, Keys: oneKey, Group: "generic", Since: "2.6.0",
		Differs:  dumpDiffers,
		ParseKey: restoreKey,
	},
}

// maxRestored limits the memory of a decoded payload even if the client's quota allows more. That also bounds the time
// for decoding, which the command's timeout cannot interrupt.
const maxRestored = 128 << 20

const (
	errBusyKey       Error = "BUSYKEY Target key name already exists." // RedisShake compares the whole text
	errChecksum      Error = "ERR DUMP payload version or checksum are wrong"
	errBadPayload    Error = "ERR Bad data format"
	errLargePayload  Error = "ERR the decoded payload exceeds 128 MiB; add the elements with ordinary commands, or use 'chord import'"
	errAmbiguousDump Error = "ERR the stream has a field of a length that servers encode in incompatible ways; use 'chord export --listpacks'"
)

func dumpKey(v *Value, w *Reply) {
	if !v.found {
		w.Null()
		return
	}
	whole, err := v.whole()
	if err != nil {
		w.Fail(err)
		return
	}
	cost := copyCost(whole.Items, 1)
	if err := v.charge(cost); err != nil {
		w.Fail(MemoryError(err))
		return
	}
	defer v.Memory().Return(cost) // the reply has its own copy
	switch payload, err := dump.Encode(whole); {
	case errors.Is(err, rdb.ErrNotPortable):
		w.Fail(errAmbiguousDump)
	case err != nil:
		w.Fail(ErrWrongType)
	default:
		w.Bulk(payload)
	}
}

// whole reads all of a value that exists.
func (v *Value) whole() (dump.Value, error) {
	switch {
	case v.chunked:
		return dump.Value{}, ErrChunked
	case v.form == node.Plain:
		return dump.Value{Items: items{v.bytes}}, nil
	}
	c, err := v.collection(v.form)
	if err != nil {
		return dump.Value{}, err
	}
	all := c.All()
	return dump.Value{Form: v.form, Items: all}, c.Err()
}

// restoreKey leaves the payload to the change, because only the change has a quota to charge.
func restoreKey(args [][]byte) (Change, error) {
	replace, unit, err := parseRestoreOptions(args[3:])
	if err != nil {
		return nil, err
	}
	e, badTTL := parseRestoreTTL(args[1], unit)
	payload := args[2]
	return func(v *Value, w *Reply) {
		err := badTTL
		if v.found && !replace { // Redis checks this before the TTL
			err = errBusyKey
		}
		if err == nil {
			err = v.restore(payload, e)
		}
		if err != nil {
			w.Fail(err)
			return
		}
		w.OK()
	}, nil
}

// parseRestoreOptions validates IDLETIME and FREQ, but ignores them, because commands cannot set a key's access time.
func parseRestoreOptions(args [][]byte) (replace bool, unit scale, err error) {
	unit = inMillis
	var idle, frequency bool
	for ; len(args) > 0; args = args[1:] {
		switch word, more := args[0], len(args) > 1; {
		case isWord(word, "replace"):
			replace = true
			continue
		case isWord(word, "absttl"):
			unit = atMillis
			continue
		case isWord(word, "idletime") && more && !frequency:
			idle = true
		case isWord(word, "freq") && more && !idle:
			frequency = true
		default:
			return false, unit, ErrSyntax
		}
		args = args[1:]
		switch n, ok := ParseInt(args[0]); {
		case !ok:
			return false, unit, ErrInteger
		case idle && n < 0:
			return false, unit, Error("ERR Invalid IDLETIME value, must be >= 0")
		case frequency && (n < 0 || n > 255):
			return false, unit, Error("ERR Invalid FREQ value, must be >= 0 and <= 255")
		}
	}
	return replace, unit, nil
}

func parseRestoreTTL(arg []byte, unit scale) (expiry, error) {
	n, ok := ParseInt(arg)
	switch {
	case !ok:
		return expiry{}, ErrInteger
	case n < 0:
		return expiry{}, Error("ERR Invalid TTL value, must be >= 0")
	case n == 0:
		return expiry{}, nil
	}
	return unit.expiry("restore", n)
}

// restore replaces the value with the one in a payload. If it returns an error, it has changed nothing.
func (v *Value) restore(payload []byte, e expiry) error {
	decoded, err := v.decode(payload)
	if err != nil {
		return err
	}
	if allow := v.backing.AllowStreams; decoded.Form == node.Stream && allow != nil {
		if err := allow(); err != nil {
			return err
		}
	}
	if e.past(v.now) {
		v.deleteKey()
		return nil
	}
	if decoded.Form == node.Plain {
		v.set(decoded.Items[0])
	} else {
		v.replace(decoded.Form, decoded.Items)
	}
	v.expire(e)
	v.notify(feed.Restore)
	return nil
}

// decode decodes a payload within the value's limits. An error is the reply.
func (v *Value) decode(payload []byte) (dump.Value, error) {
	total := 0
	decoded, err := dump.Decode(payload, v.backing.Sizes.Most, func(bytes int) error {
		if total += bytes; total > maxRestored {
			return errLargePayload
		}
		if err := v.charge(bytes); err != nil {
			return MemoryError(err)
		}
		return nil
	})
	switch _, isReply := errors.AsType[Error](err); {
	case err == nil, isReply:
	case errors.Is(err, rdb.ErrPayloadChecksum):
		err = errChecksum
	case errors.Is(err, rdb.ErrTooLong):
		err = ErrStringTooLong
	case errors.Is(err, dump.ErrType), errors.Is(err, dump.ErrFieldTTL):
		err = Error("ERR " + err.Error())
	default:
		err = errBadPayload
	}
	return decoded, err
}
