package resp

import (
	"bytes"
	"context"
	"slices"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// errNoTxn is the reply to a change of several keys that have the same hash tag, in a ring that cannot make it atomic.
const errNoTxn redis.Error = "CROSSSLOT this ring cannot change several keys atomically, because it uses SHA-256 key placement or has servers that are not upgraded yet"

// addAtomic adds a multi-key command to the pipeline as one step, so that it uses all of its keys at one moment. It
// reports false for other commands, and if the keys have no common owner but the command can do without one.
func (s *session) addAtomic(ctx context.Context, cmd *command, args [][]byte) bool {
	if s.addListing(cmd, args) {
		return true
	}
	var keys [][]byte
	var err error
	readOnly := cmd.Flags&redis.ReadOnly != 0
	switch {
	case cmd.ParseTxn != nil:
		keys, _, err = cmd.ParseTxn(args)
	case cmd.ParseBlocking != nil: // inside EXEC, where it does not wait
		if keys = cmd.KeysIn(args); !severalKeys(keys) {
			return false
		}
	case s.singleShard() && !readOnly && cmd.ParseKey != nil && !cmd.SingleKey(): // MSET or DEL, for example
		if keys = cmd.KeysIn(args); !severalKeys(keys) {
			return false
		}
	case !readOnly || cmd.SingleKey() || cmd.plan != nil:
		return false
	case !s.pipeline.atomic && (s.readLevel() != node.LevelQuorum || !s.door.atOwner()):
		return false // READONLY asks for any replica, and compare-and-set would starve a read of busy keys
	case !s.pipeline.atomic && cmd.ParseKey != nil && s.door.worksOffline():
		return false
	case cmd.ParseQuery != nil:
		keys, _, err = cmd.ParseQuery(args)
	case cmd.ParseKey != nil && severalKeys(args[1:]) && s.oneTag(redis.WithoutEmpty(args[1:])): // all arguments are keys, as in MGET
		keys = args[1:]
	default:
		return false
	}
	if err == nil && cmd.MissesEmptyKey() {
		if keys = redis.WithoutEmpty(keys); len(keys) == 0 { // the command needs no owner
			s.addUnrouted(ctx, args)
			return true
		}
	}
	if err == nil {
		err = s.checkAtomic(ctx, keys)
		hasFallback := cmd.serve != nil || cmd.ParseTxn == nil
		if (err == redis.ErrCrossSlot || err == errNoTxn) && hasFallback {
			return false
		}
	}
	if err != nil {
		s.pipeline.addError(err)
		return true
	}
	if cmd.Cache != nil && len(keys) == 1 && s.readLevel() == node.LevelQuorum {
		readOnly = !s.door.keys.Changes(ctx, append([]byte(s.prefix()), keys[0]...))
	}
	whole := wholeCommand{readOnly: readOnly, Step: program.Step{Kind: program.Command, Args: s.pipeline.keep(args), ReadOnly: readOnly}}
	s.pipeline.addWhole(s, cmd, keys, whole)
	return true
}

// checkAtomic returns an error unless the keys, of which there is at least one, can be used in one program.
func (s *session) checkAtomic(ctx context.Context, keys [][]byte) error {
	if !s.oneTag(keys) {
		return redis.ErrCrossSlot
	}
	for _, key := range keys {
		if err := s.checkKey(key); err != nil {
			return err
		}
	}
	// With watched keys the whole EXEC must fail, which is left to the program.
	needsTxn := !s.singleShard() && severalKeys(keys) && s.pipeline.watch == nil
	if needsTxn && !s.supportsTxn(ctx, append([]byte(s.prefix()), keys[0]...)) {
		return errNoTxn
	}
	return nil
}

// severalKeys reports whether the keys are not all the same.
func severalKeys(keys [][]byte) bool {
	return slices.ContainsFunc(keys, func(key []byte) bool { return !bytes.Equal(key, keys[0]) })
}
