package clienterr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// unavailable lists the causes of chord.ErrUnavailable.
var unavailable = []error{
	node.ErrConsistency, node.ErrKeysClosed, node.ErrMinority, node.ErrNoRoute, node.ErrNotOwner, node.ErrSuperseded,
	node.ErrNotReady, node.ErrNoNode, node.ErrUnreachable, access.ErrCrowded, context.DeadlineExceeded,
}

// permanent lists the causes that no retry removes.
var permanent = []error{rpc.ErrClosed, access.ErrLogin, access.ErrDenied, access.ErrStranger}

// Unavailable reports whether the ring could not serve an operation in time, so that a later attempt may succeed.
func Unavailable(err error) bool {
	if op, ok := err.(*rpc.OpError); ok { // each search through it would allocate
		err = op.Err
	}
	is := func(target error) bool { return errors.Is(err, target) }
	return slices.ContainsFunc(unavailable, is) && !slices.ContainsFunc(permanent, is)
}

// Combine is like errors.Join, but keeps the text on one line.
func Combine(first, second error) error {
	if first == nil || second == nil {
		return cmp.Or(first, second)
	}
	return fmt.Errorf("%w: %w", first, second)
}

// Package chord exports and documents these errors.
var (
	ErrNotFound    = errors.New("not found")
	ErrUnavailable = errors.New("unavailable")
	ErrWrongType   = errors.New("the key holds a collection; read it with a Redis client")
)

// Classify makes an error of the ring match ErrUnavailable or ErrWrongType where that applies. The error keeps its
// causes, and its text except for internal keys.
func Classify(err error) error {
	if err == nil {
		return nil
	}
	if Unavailable(err) {
		return &classifiedError{err, ErrUnavailable}
	}
	var c *node.ConditionError
	if errors.As(err, &c) && c.Conflict == node.WrongForm {
		return &classifiedError{err, ErrWrongType}
	}
	if text, reworded := hideInternalKeys(err); reworded {
		return Reword(err, text)
	}
	return err
}

// classifiedError is an error that also matches a sentinel of package chord.
type classifiedError struct {
	error
	class error
}

// Error builds the text only on demand, because an overloaded program gets thousands of refusals each second.
func (e *classifiedError) Error() string {
	text, _ := hideInternalKeys(e.error)
	return text
}

func (e *classifiedError) Unwrap() error { return e.error }

func (e *classifiedError) Is(target error) bool { return target == e.class }

// internalKey matches a quoted internal key, which may be truncated. The groups are the kind of key and the rest.
var internalKey = regexp.MustCompile(`"\\x00chord\.([a-z]+)\\x00((?:[^"\\]|\\.)*)"(?:\.\.\.)?`)

// hideInternalKeys replaces the internal keys in the text of an error by what they stand for. It works on the text,
// because a part of the text comes from servers.
func hideInternalKeys(err error) (text string, reworded bool) {
	text = err.Error()
	if _, ok := errors.AsType[*rpc.OpError](err); !ok || !strings.Contains(text, `\x00chord.`) {
		return text, false
	}
	return internalKey.ReplaceAllStringFunc(text, func(key string) string {
		switch parts := internalKey.FindStringSubmatch(key); parts[1] {
		case "journal":
			return `"` + parts[2] + `"` // the transaction's hash tag
		case "block", "upload", "page":
			return "a part of the value"
		}
		return "a reserved key"
	}), true
}

// Reword returns an error that wraps err, but has another text.
func Reword(err error, text string) error { return &rewordedError{err, text} }

// rewordedError is an error with a text for the users of package chord.
type rewordedError struct {
	error
	text string
}

func (e *rewordedError) Error() string { return e.text }

func (e *rewordedError) Unwrap() error { return e.error }
