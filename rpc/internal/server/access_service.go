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

// accessService implements AccessService, which exists only in an encrypted ring.
type accessService struct {
	chordv1.UnimplementedAccessServiceServer
	s     *Server
	guard *access.Guard
}

// Enter returns the ring's secrets to a server that is about to join.
func (a accessService) Enter(context.Context, *chordv1.EnterRequest) (*chordv1.EnterResponse, error) {
	m := &chordv1.EnterResponse{}
	for _, secret := range a.guard.Keys().Secrets() {
		m.Secrets = append(m.Secrets, secret[:])
	}
	return m, nil
}

// Login exchanges a login token for one that does not expire. Any other token is returned unchanged.
//
// The new token keeps the login token's creation time. Otherwise a revoked user could log in at a server that has not
// yet learned of the revocation, and obtain a token that is newer than the revocation.
func (a accessService) Login(ctx context.Context, _ *chordv1.LoginRequest) (*chordv1.LoginResponse, error) {
	t := *gate.TokenOf(ctx) // never nil, because the gate admits only callers with a token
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

// Access lists the names of the ring's secrets, the revocations, and the token holders connected to this server.
func (a accessService) Access(context.Context, *chordv1.AccessRequest) (*chordv1.AccessResponse, error) {
	m := &chordv1.AccessResponse{Ring: a.guard.Ring(), Secrets: a.guard.Keys().Names(), Revocations: revocationsToProto(a.guard.Revoked())}
	for _, v := range a.guard.Visits() {
		m.Visitors = append(m.Visitors, &chordv1.Visitor{
			Grant: v.Token.Grant.String(), Addr: v.Addr, Made: v.Token.Made.Unix(), Since: v.Since.Unix(),
		})
	}
	return m, nil
}

// Revoke invalidates the tokens with a given name that were created until now, or until a given time in the past. A
// token records its creation time in whole seconds. Revoke therefore waits until that second is over, so that a token
// created after it returns is valid.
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
	_ = client.Pause(ctx, r.Before.Add(time.Second).Sub(now)) // the revocation holds even if the caller stops waiting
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
