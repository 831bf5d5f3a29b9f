package channels_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/channels"
)

// oldWire makes the other servers look like those of a release that cannot list names in parts.
type oldWire struct{ wire }

func (c oldWire) Subscriptions(ctx context.Context, to string, q *chordv1.SubscriptionsRequest) (*chordv1.SubscriptionsResponse, error) {
	answer, err := c.wire.Subscriptions(ctx, to, &chordv1.SubscriptionsRequest{Kind: q.GetKind(), Pattern: q.GetPattern()})
	return &chordv1.SubscriptionsResponse{Names: answer.GetNames(), More: answer.GetMore()}, err
}

// A listing is either complete or an error, however many responses it needs.
func TestManyNames(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		subscribe := func(addr string, n, length int) (names []string) {
			var topics []channels.Topic
			for i := range n {
				names = append(names, fmt.Sprintf("%05d", i)+strings.Repeat("x", length-5))
				topics = append(topics, channels.Topic{Kind: channels.Channel, Name: names[i]})
			}
			if err := w.buses[addr].Subscribe(new(ear), topics, func(channels.Topic) {}); err != nil {
				t.Fatal(err)
			}
			return names
		}
		want := subscribe("p00", 25_000, 60)
		subscribe("p01", 10, 60)
		for i, list := range []func(channels.Kind, []byte) ([]string, error){w.buses["p00"].LocalNames, w.buses["p00"].Names, w.buses["p01"].Names} {
			if got, err := list(channels.Channel, nil); err != nil || !slices.Equal(got, want) {
				t.Errorf("listing %d: got %d names, %v", i, len(got), err)
			}
		}
		if got, err := w.buses["p01"].Names(channels.Channel, []byte("[01]*")); err != nil || !slices.Equal(got, want[:20_000]) {
			t.Errorf("with a pattern: got %d names, %v", len(got), err)
		}

		upgraded := channels.New(channels.Setup{Addr: "new", Process: place{w, "new"}, Peers: oldWire{wire{w, "new"}}})
		defer upgraded.Close()
		w.set(func() { w.buses["new"] = upgraded })
		if _, err := upgraded.Names(channels.Channel, nil); err == nil || !strings.Contains(err.Error(), "on p00 exceed 1 MiB; upgrade") {
			t.Errorf("beside an old server: got %v", err)
		}

		if !testtier.Full() {
			return
		}
		subscribe("p01", 31<<10, 1024)
		if _, err := w.buses["p01"].Names(channels.Channel, nil); err == nil || !strings.Contains(err.Error(), "exceed 32 MiB") {
			t.Errorf("beyond the limit: got %v", err)
		}
	})
}
