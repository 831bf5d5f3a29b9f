package errlike

import "fmt"

// New returns an error that has the formatted text and also matches sentinel. Use it where callers must handle a
// failure as they handle sentinel, but the sentinel's own text would name the wrong cause.
func New(sentinel error, format string, args ...any) error {
	return &likeError{[2]error{sentinel, fmt.Errorf(format, args...)}}
}

type likeError struct {
	wrapped [2]error // the sentinel and the text; an array, so that errors.Is allocates nothing
}

func (e *likeError) Error() string   { return e.wrapped[1].Error() }
func (e *likeError) Unwrap() []error { return e.wrapped[:] }
