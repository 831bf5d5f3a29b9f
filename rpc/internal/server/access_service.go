package server

import (
	"context"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/client"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// accessService implements AccessService for a process of an encrypted ring.
type accessService struct {
	chordv1.UnimplementedAccessServiceServer
	s     *Server
	guard *access.Guard
}

// Enter gives the ring's secrets to a process that is to join.
func (a accessService) Enter(context.Context, *chordv1.EnterRequest) (*chordv1.EnterResponse, error) {
	m := &chordv1.EnterResponse{}
	for _, secret := range a.guard.Keys().Secrets() {
		m.Secrets = append(m.Secrets, secret[:])
	}
	return m, nil
}

// Login gives a token that lasts in exchange for one that was made for this. It has the time of that one: else somebody
// who was revoked could be newer than his revocation, at a process that has not heard of it. Other tokens last as long
// as they say, and come back.
func (a accessService) Login(ctx context.Context, _ *chordv1.LoginRequest) (*chordv1.LoginResponse, error) {
	t := *gate.TokenOf(ctx) // nobody else may call this
	if t.Grant.Login {
		lasting := t.Grant
		lasting.Login = false
		var err error
		if t, err = a.guard.Keys().NewToken(lasting, t.Made, 0); err != nil {
			return nil, err
		}
	}
	return &chordv1.LoginResponse{Token: t.Text(), Ring: a.guard.Ring()}, nil
}

// Access says who has access.
func (a accessService) Access(context.Context, *chordv1.AccessRequest) (*chordv1.AccessResponse, error) {
	m := &chordv1.AccessResponse{Ring: a.guard.Ring(), Secrets: a.guard.Keys().Names(), Revocations: revocationsToProto(a.guard.Revoked())}
	for _, v := range a.guard.Visits() {
		m.Visitors = append(m.Visitors, &chordv1.Visitor{
			Grant: v.Token.Grant.String(), Addr: v.Addr, Made: v.Token.Made.Unix(), Since: v.Since.Unix(),
		})
	}
	return m, nil
}

// Revoke ends the tokens of somebody that were made until now, or until another time in the past. Tokens know the
// second in which they were made; so when it returns that second is over, and a token made from then on counts.
func (a accessService) Revoke(ctx context.Context, m *chordv1.RevokeRequest) (*chordv1.RevokeResponse, error) {
	now := a.guard.Now()
	r := revocationFromProto(m.GetRevocation())
	switch {
	case m.GetRevocation().GetBefore() == 0:
		r.Before = now.Truncate(time.Second)
	case r.Before.After(now):
		return nil, wire.Invalid(wire.BadField("before", "%v is in the future", r.Before.UTC()))
	}
	if err := access.CheckID(r.Name); err != nil {
		return nil, wire.Invalid(err)
	}
	all, err := a.s.revoke(ctx, r)
	if err != nil {
		return nil, err
	}
	_ = client.Pause(ctx, r.Before.Add(time.Second).Sub(now)) // it has taken effect if the caller does not wait
	return &chordv1.RevokeResponse{Revocations: revocationsToProto(all)}, nil
}

func revocationsToProto(list []access.Revocation) []*chordv1.Revocation {
	all := make([]*chordv1.Revocation, len(list))
	for i, r := range list {
		all[i] = &chordv1.Revocation{Name: r.Name, Before: r.Before.Unix()}
	}
	return all
}

func revocationFromProto(m *chordv1.Revocation) access.Revocation {
	return access.Revocation{Name: m.GetName(), Before: time.Unix(m.GetBefore(), 0)}
}
