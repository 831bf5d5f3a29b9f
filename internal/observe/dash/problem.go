package dash

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// Problem is an error as the API has it. The codes are those of chord -o json.
type Problem struct {
	Status    int    `json:"-"`
	Code      string `json:"code"`
	Message   string `json:"message"`
	Hint      string `json:"hint,omitempty"`
	Retryable bool   `json:"retryable"`
}

// Error implements error.
func (p *Problem) Error() string { return p.Message }

// causes are the problems that errors of a ring are. The first that fits counts.
var causes = []struct {
	cause     error
	status    int
	code      string
	retryable bool
}{
	{access.ErrDenied, http.StatusForbidden, "PERMISSION", false},
	{node.ErrCondition, http.StatusPreconditionFailed, "CONDITION", false},
	{node.ErrInvalid, http.StatusBadRequest, "INVALID", false},
	{node.ErrStoreFull, http.StatusInsufficientStorage, "STORE_FULL", true},
	{node.ErrConsistency, http.StatusServiceUnavailable, "CONSISTENCY", true},
	{node.ErrMinority, http.StatusServiceUnavailable, "MINORITY", true},
	{node.ErrClockSkew, http.StatusInternalServerError, "CLOCK_SKEW", true},
	{node.ErrCorrupt, http.StatusInternalServerError, "CORRUPT", true},
	{node.ErrUnknown, http.StatusGatewayTimeout, "OUTCOME_UNKNOWN", true},
	{context.DeadlineExceeded, http.StatusGatewayTimeout, "TIMEOUT", true},
	{node.ErrNotReady, http.StatusServiceUnavailable, "NOT_READY", true},
	{node.ErrSuperseded, http.StatusServiceUnavailable, "SUPERSEDED", true},
	{node.ErrNoRoute, http.StatusServiceUnavailable, "NO_ROUTE", true},
	{node.ErrUnreachable, http.StatusServiceUnavailable, "UNAVAILABLE", true},
	{node.ErrStore, http.StatusInternalServerError, "STORE", true},
}

// problemOf turns any error into a problem.
func problemOf(err error) *Problem {
	var p *Problem
	if errors.As(err, &p) {
		return p
	}
	p = &Problem{Status: http.StatusInternalServerError, Code: "OTHER", Message: err.Error()}
	for _, c := range causes {
		if errors.Is(err, c.cause) {
			p.Status, p.Code, p.Retryable = c.status, c.code, c.retryable
			break
		}
	}
	var oe *rpc.OpError
	if errors.As(err, &oe) && oe.Write && oe.Outcome == rpc.OutcomeUnknown {
		p.Status, p.Code = http.StatusGatewayTimeout, "OUTCOME_UNKNOWN"
		p.Hint = "The write may still take effect, even if a read does not show it yet."
	}
	return p
}

func writeProblem(w http.ResponseWriter, err error) {
	p := problemOf(err)
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(map[string]*Problem{"error": p}) // the client is gone; nobody to tell
}

func writeJSON(w http.ResponseWriter, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(body, '\n')) // the client is gone; nobody to tell
	return nil
}
