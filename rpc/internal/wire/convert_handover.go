package wire

import (
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// HandoverToProto encodes a request for a handover as a Grant request without a ballot and without key ranges. A server
// of an earlier release responds to that without any effect, and its response decodes as contract.HandoverDeclined.
func HandoverToProto(to node.Member, req contract.HandoverRequest) *chordv1.GrantRequest {
	m := GrantRequestToProto(to, node.Ballot{}, nil)
	m.Candidate, m.Wanted = MemberToProto(req.Candidate), ArcToProto(req.Arc)
	m.InSync, m.Replaces = ballotToProto(req.InSync), ballotToProto(req.Replaces)
	return m
}

// HandoverFromProto decodes the fields that HandoverToProto has added to a Grant request.
func HandoverFromProto(m *chordv1.GrantRequest) (req contract.HandoverRequest, err error) {
	candidate, err := groupFromProto("candidate", []*chordv1.Member{m.GetCandidate()})
	if err != nil {
		return req, err
	}
	req.Candidate = candidate[0]
	if req.Arc, err = ArcFromProto("wanted", m.GetWanted()); err != nil {
		return req, err
	}
	if req.InSync, err = ballotFromProto("in_sync", m.GetInSync()); err != nil {
		return req, err
	}
	req.Replaces, err = ballotFromProto("replaces", m.GetReplaces())
	return req, err
}
