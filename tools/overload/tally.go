package main

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord"
)

// A kind is a class of outcomes.
type kind int

const (
	succeeded    kind = iota
	overloaded        // a definite refusal
	busy              // a definite refusal for lack of memory or time, which only the memory scenarios accept
	unknown           // the request may have taken effect
	timedOut          // the Go client has given up on a request without an effect
	disconnected      // the connection broke before the reply
	other
	kinds
)

var kindNames = [kinds]string{"ok", "overloaded", "busy", "unknown", "timed out", "disconnected", "other"}

// An outcome is the result of a request. The zero value is a success.
type outcome struct {
	kind kind
	text string
}

// then combines the outcomes of consecutive commands. The first error explains the later ones, as when a refused RESTORE
// makes a RENAME fail, but it does not excuse an unknown outcome.
func (o outcome) then(next outcome) outcome {
	if o.kind == succeeded || next.kind == unknown {
		return next
	}
	return o
}

// busyText matches the errors that docs/limits.md lists for a command that has waited for memory in vain, and
// memcached's timeout without an effect.
var busyText = regexp.MustCompile("is in use by other clients|is very large; nothing was applied|" +
	"out of memory writing get response|try again, nothing applied")

// failure classifies the text of an error.
func failure(text string) outcome {
	switch {
	case strings.Contains(text, "UNKNOWN"), strings.Contains(text, "outcome unknown"):
		return outcome{unknown, text}
	case strings.Contains(text, "overloaded"):
		return outcome{overloaded, text}
	case busyText.MatchString(text):
		return outcome{busy, text}
	case strings.Contains(text, "no response in time"), strings.Contains(text, "not sent in time"):
		return outcome{timedOut, text}
	}
	return outcome{other, text}
}

// A statusError is an error of a gRPC call.
type statusError interface {
	error
	GRPCStatus() *status.Status
}

// outcomeOf classifies the result of a Go or gRPC call.
func outcomeOf(err error) outcome {
	if err == nil {
		return outcome{}
	}
	// status.FromError would format every error of the Go client once more, and a crowd gets thousands each second.
	s, isStatus := errors.AsType[statusError](err)
	if errors.Is(err, chord.ErrUnknown) || isStatus && s.GRPCStatus().Code() == codes.Unknown {
		return outcome{unknown, err.Error()}
	}
	return failure(err.Error())
}

// A tally counts outcomes, and keeps the first text of each kind.
type tally struct {
	counts  [kinds]int
	samples [kinds]string
}

func (t *tally) add(o outcome, n int) {
	t.counts[o.kind] += n
	t.samples[o.kind] = cmp.Or(t.samples[o.kind], o.text)
}

func (t *tally) merge(from tally) {
	for k := range kinds {
		t.add(outcome{k, from.samples[k]}, from.counts[k])
	}
}

func (t tally) total() (n int) {
	for _, count := range t.counts {
		n += count
	}
	return n
}

func (t tally) errors() int { return t.total() - t.counts[succeeded] }

func (t tally) String() string {
	text := fmt.Sprint(t.counts[succeeded], " ok")
	for k := overloaded; k < kinds; k++ {
		if t.counts[k] > 0 {
			text += fmt.Sprintf(", %d %s %.200q", t.counts[k], kindNames[k], t.samples[k])
		}
	}
	return text
}
