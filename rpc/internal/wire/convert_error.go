package wire

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

// ErrorToStatus converts an error to the gRPC status that a handler returns.
func ErrorToStatus(err error) error {
	if err == nil {
		return nil
	}
	code, reason, also := Classify(err)
	info := &errdetails.ErrorInfo{Domain: errorDomain, Reason: reason}
	details := []protoadapt.MessageV1{protoadapt.MessageV1Of(info)}
	if len(also) > 0 {
		info.Metadata = map[string]string{"also": strings.Join(also, ",")}
	}
	if hint := hintOf(err); !hint.IsZero() {
		if info.Metadata == nil {
			info.Metadata = make(map[string]string, 2)
		}
		info.Metadata["hint-id"], info.Metadata["hint-addr"] = hint.ID.String(), Clip(hint.Addr)
	}
	if newer := newerBallot(err); !newer.IsZero() {
		if info.Metadata == nil {
			info.Metadata = make(map[string]string, 2)
		}
		info.Metadata["epoch"], info.Metadata["owner"] = strconv.FormatUint(newer.Epoch, 10), newer.Owner.String()
	}
	if m := conflictToProto(conditionOf(err)); m != nil {
		details = append(details, protoadapt.MessageV1Of(m))
	}
	if m := ClosureToProto(closedOf(err)); m != nil {
		details = append(details, protoadapt.MessageV1Of(m))
	}
	st, detailsErr := status.New(code, Clip(err.Error())).WithDetails(details...)
	if detailsErr != nil {
		panic(detailsErr) // an ErrorInfo can always be marshaled, and no entry of the table has code OK
	}
	return st.Err()
}

// ErrorToItem converts an error to the reply for one call in a batch.
func ErrorToItem(err error) *chordv1.ItemError {
	code, reason, also := Classify(err)
	m := &chordv1.ItemError{
		Code: int32(code), Reason: strings.Join(append([]string{reason}, also...), ","), Message: Clip(err.Error()), Hint: RefToProto(hintOf(err)),
		Conflict: conflictToProto(conditionOf(err)), Closed: ClosureToProto(closedOf(err)),
	}
	if newer := newerBallot(err); !newer.IsZero() {
		m.Epoch, m.Owner = newer.Epoch, IdToProto(newer.Owner)
	}
	return m
}

// ItemErrorFromProto decodes the error with which the server at addr has replied to one call in a batch.
func ItemErrorFromProto(addr string, m *chordv1.ItemError) error {
	hint, err := optionalRef("hint", m.GetHint())
	if err != nil {
		return Malformed(addr, err)
	}
	owner, err := OptionalID("owner", m.GetOwner())
	if err != nil {
		return Malformed(addr, err)
	}
	closed := closureFromProto(m.GetClosed())
	causes := causesOf(strings.Split(m.GetReason(), ","), hint, conflictFromProto(m.GetConflict()), closed, node.Ballot{Epoch: m.GetEpoch(), Owner: owner})
	return &RemoteError{Addr: addr, Message: m.GetMessage(), causes: causes}
}

// Answered returns the error that the server at addr itself returned for a gRPC call that failed with err. It returns
// nil if err came from the transport or a proxy, in which case the call may not have reached the server.
func Answered(addr string, err error) *RemoteError {
	st := status.Convert(err)
	var info *errdetails.ErrorInfo
	var conflict *chordv1.Conflict
	var closed *chordv1.ClosedArc
	for _, detail := range st.Details() {
		switch detail := detail.(type) {
		case *errdetails.ErrorInfo:
			if detail.GetDomain() == errorDomain {
				info = detail
			}
		case *chordv1.Conflict:
			conflict = detail
		case *chordv1.ClosedArc:
			closed = detail
		}
	}
	if info == nil {
		return nil
	}
	reasons := append([]string{info.GetReason()}, strings.Split(info.GetMetadata()["also"], ",")...)
	causes := causesOf(reasons, hintFromMetadata(info.GetMetadata()), conflictFromProto(conflict), closureFromProto(closed), ballotFromMetadata(info.GetMetadata()))
	return &RemoteError{Addr: addr, Message: st.Message(), causes: causes}
}

// ErrorFromStatus converts the error of a gRPC call to addr into an error that wraps this project's sentinels. sent
// reports whether the request may have left this process.
func ErrorFromStatus(ctx context.Context, addr string, err error, sent bool) error {
	if answer := Answered(addr, err); answer != nil {
		return answer
	}
	var wrongRing *WrongRingError
	if errors.As(err, &wrongRing) {
		return fmt.Errorf("%s: %w: %w: %w", addr, node.ErrUnreachable, ErrNotSent, wrongRing.Err)
	}
	st := status.Convert(err)
	switch st.Code() {
	case codes.ResourceExhausted:
		return fmt.Errorf("%s: %w: %s", addr, node.ErrInvalid, st.Message()) // a message exceeded the size limit of one side
	case codes.Unauthenticated: // an encrypted ring has refused a plaintext connection
		return &RemoteError{Addr: addr, Message: st.Message(), causes: []error{access.ErrLogin, node.ErrUnreachable}}
	case codes.Unimplemented:
		return Unreachable(addr, "not a Chord server, or an incompatible version: "+st.Message(), false)
	case codes.DeadlineExceeded:
		return Late(ctx, addr, sent)
	case codes.Canceled:
		if ctx.Err() != nil {
			return Late(ctx, addr, sent)
		}
	}
	if text := clockText(st.Message()); text != "" {
		return &RemoteError{Addr: addr, Message: addr + " " + text, causes: []error{ErrNotSent, node.ErrUnreachable}}
	}
	return Unreachable(addr, transportText(st.Message()), sent)
}

// clockText returns an explanation if text reports that either side considers a certificate expired, and "" otherwise.
// Certificates are renewed daily, so the cause is a wrong clock.
func clockText(text string) string {
	const what = " as expired: the local date is %s. One of the two clocks is wrong."
	today := time.Now().Format(time.DateOnly)
	switch {
	case strings.Contains(text, "remote error: tls: expired certificate"):
		return fmt.Sprintf("rejects this server's certificate"+what, today)
	case strings.Contains(text, "x509: certificate has expired or is not yet valid"):
		return fmt.Sprintf("presented a certificate that this machine rejects"+what, today)
	}
	return ""
}

func hintFromMetadata(md map[string]string) ring.Ref {
	id, err := ring.ParseID(md["hint-id"])
	if err != nil || len(md["hint-addr"]) > maxAddrBytes {
		return ring.Ref{} // the hint is optional, so an invalid one is ignored
	}
	return ring.Ref{ID: id, Addr: md["hint-addr"]}
}

// ballotFromMetadata returns the ballot that superseded the caller's, or zero if there is none.
func ballotFromMetadata(md map[string]string) (t node.Ballot) {
	t.Epoch, _ = strconv.ParseUint(md["epoch"], 10, 64)
	t.Owner, _ = ring.ParseID(md["owner"])
	return t
}

// transportText extracts the useful part from gRPC's nested error text, such as `dial tcp 127.0.0.1:7400: connect:
// connection refused`. The result is only displayed, and no logic depends on it.
func transportText(text string) string {
	if at := strings.LastIndex(text, `desc = "`); at >= 0 {
		if quoted, err := strconv.QuotedPrefix(text[at+len(`desc = `):]); err == nil {
			if inner, err := strconv.Unquote(quoted); err == nil {
				text = inner
			}
		}
	}
	text = strings.TrimPrefix(text, "transport: ")
	return strings.TrimPrefix(text, "Error while dialing: ")
}

// OwnStatus is like ErrorToStatus, but returns err unchanged if it is already a gRPC status, as from the reflection and
// health services.
func OwnStatus(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	return ErrorToStatus(err)
}

// WrongRingError carries an access.ErrStranger through gRPC.
type WrongRingError struct{ Err error }

func (e *WrongRingError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *WrongRingError) Unwrap() error { return e.Err }

// GRPCStatus makes package status treat the error as Unavailable.
func (e *WrongRingError) GRPCStatus() *status.Status { return status.New(codes.Unavailable, e.Error()) }
