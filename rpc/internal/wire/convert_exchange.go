package wire

import (
	"github.com/chordkv/chord/internal/contract/forced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// BorrowRequestToProto encodes a request.
func BorrowRequestToProto(q *forced.BorrowRequest) *chordv1.BorrowRequest {
	return &chordv1.BorrowRequest{Keys: q.Keys, Arc: ArcToProto(q.Arc), List: q.List}
}

// BorrowRequestFromProto decodes and validates a request.
func BorrowRequestFromProto(m *chordv1.BorrowRequest) (*forced.BorrowRequest, error) {
	for _, key := range m.GetKeys() {
		if err := checkWireKey("keys", key); err != nil {
			return nil, err
		}
	}
	if err := checkCount("keys", len(m.GetKeys()), MaxItems); err != nil {
		return nil, err
	}
	arc, err := ArcFromProto("arc", m.GetArc())
	return &forced.BorrowRequest{Keys: m.GetKeys(), Arc: arc, List: m.GetList()}, err
}

// BorrowResponseToProto encodes a response.
func BorrowResponseToProto(a *forced.BorrowResponse) *chordv1.BorrowResponse {
	return &chordv1.BorrowResponse{
		Summaries: SummariesToProto(a.Summaries), Entries: EntriesToProto(a.Entries), Records: AppendSnapshotRecords(nil, a.Records),
		Answered: uint32(a.Answered), Withheld: a.Withheld,
	}
}

// BorrowResponseFromProto decodes and validates a response. The records point into the message.
func BorrowResponseFromProto(m *chordv1.BorrowResponse) (a forced.BorrowResponse, err error) {
	a = forced.BorrowResponse{Summaries: SummariesFromProto(m.GetSummaries()), Answered: int(m.GetAnswered()), Withheld: m.GetWithheld()}
	if a.Entries, err = EntriesFromProto(m.GetEntries()); err == nil {
		a.Records, err = ReadSnapshotRecords(m.GetRecords())
	}
	return a, err
}
