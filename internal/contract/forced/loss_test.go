package forced_test

import (
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/contract/forced"
)

type disks = []forced.Disk

func TestAwaited(t *testing.T) {
	loss := forced.Loss{Missed: disks{1, 2}}
	var confirmed []forced.Confirmation
	for _, step := range []struct {
		confirms forced.Confirmation
		want     disks
	}{
		{forced.Confirmation{Disk: 9, Partners: disks{8}}, disks{1, 2}},
		{forced.Confirmation{Disk: 1, Partners: disks{1, 2, 3}}, disks{2, 3}},
		{forced.Confirmation{Disk: 2, Partners: disks{1}}, disks{3}},
		{forced.Confirmation{Disk: 3, Partners: disks{2}}, nil},
		{forced.Confirmation{Disk: 3, Partners: disks{forced.LostRecords}}, disks{forced.LostRecords}},
		{forced.Confirmation{Disk: forced.LostRecords}, disks{forced.LostRecords}},
	} {
		confirmed = append(confirmed, step.confirms)
		if got := loss.Awaited(confirmed); !slices.Equal(got, step.want) {
			t.Errorf("after %v: got %v, want %v", confirmed, got, step.want)
		}
	}
}

func TestPartners(t *testing.T) {
	p := forced.Partners{}.With(10, 1, 2).With(20, 2, 3).With(5, 3)
	if got := p.Since(20); !slices.Equal(got, disks{2, 3}) {
		t.Errorf("got %v, want the partners of the later election", got)
	}
	for i := range uint64(1000) {
		p = p.With(100+i, forced.Disk(100+i))
	}
	if len(p) > 256 || !slices.Contains(p.Since(10), forced.LostRecords) || slices.Contains(p.Since(1000), forced.LostRecords) {
		t.Errorf("a full list of %d partners must block only the elections whose partners it has forgotten", len(p))
	}
}
