package server

import (
	"context"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/self"
)

// Uploads that wait unread have not asked for admission yet, but the bulk lane must still pause for the sake of clients
// with short timeouts.
func TestUnreadUploadsPauseTheBulkLane(t *testing.T) {
	const size = 16 << 20
	for uploads, pauses := range map[int]bool{minLargeValues: false, minLargeValues + 1: true} {
		raced.Bubble(t, func(t *testing.T) {
			s := NewServer(&self.Local{Config: node.DefaultConfig()}, nil, ServerOptions{MaxUnread: minLargeValues * size})
			defer s.Stop()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for range uploads {
				go func() {
					upload := arrival{ctx: ctx, memory: s.largeValues.fromClients}
					_ = upload.begin(size) // the last one fails when the test ends
				}()
			}
			client, cost := s.admission.NewClient(load.Tolerance(400*time.Millisecond)), load.Bytes(size)
			slow, _ := client.Lane(cost).TryAcquire(cost)
			time.Sleep(time.Second / 2)
			slow.Release()
			if _, admitted := client.Lane(cost).TryAcquire(cost); admitted == pauses {
				t.Errorf("beside %d uploads, the next value was admitted at once: %v", uploads, admitted)
			}
		})
	}
}
