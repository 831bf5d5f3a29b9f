package errlike

import "fmt"

// New returns an error that has the formatted text and also matches sentinel. Use it where callers must handle a
// failure as they handle sentinel, but the sentinel's own text would name the wrong cause.
func New(sentinel error, format string, args ...any) error {
	return &likeError{sentinel: sentinel, err: fmt.Errorf(format, args...)}
}

type likeError struct{ sentinel, err error }

func (e *likeError) Error() string   { return e.err.Error() }
func (e *likeError) Unwrap() []error { return []error{e.sentinel, e.err} }
