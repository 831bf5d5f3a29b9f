package self

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/link"
)

// A server that does not know guests removes only the fences of data formats from a cluster ID.
func parseAsOlderServer(md metadata.MD) error {
	mark := strings.TrimSuffix(strings.TrimSuffix(md[clusterKey][0], "/data-format-8"), "/data-format-9")
	if _, err := ParseClusterID(mark); err != nil {
		return errors.Join(node.ErrWrongCluster, err)
	}
	return nil
}

func TestGuestsKeepOlderServersOut(t *testing.T) {
	const hello, grant = chordv1.RingService_Hello_FullMethodName, chordv1.ReplicaService_Grant_FullMethodName
	for _, stage := range []dataformat.Stage{dataformat.Waiting, dataformat.Active} {
		l := serverIn(1, stage)
		calledBy := func(agent string) error {
			return AdmitRelease(metadata.NewIncomingContext(t.Context(), metadata.Pairs("user-agent", agent+" grpc-go/1")), l)
		}
		greets := func(knowsGuests bool) error {
			return Greeted(l, &node.Hello{Cluster: node.ClusterID{1}, DataFormat: dataformat.Current, KnowsGuests: knowsGuests})
		}
		for _, hasGuests := range []bool{false, true, false} {
			SetRingHasGuests(l, hasGuests)
			// The older server must count as down, and not as a member of another ring.
			for name, err := range map[string]error{
				"a call":    ExplainFence("old", parseAsOlderServer(Carried(l, grant))),
				"a stream":  ExplainFence("old", parseAsOlderServer(Carried(l, ""))),
				"its Hello": greets(false),
			} {
				down := errors.Is(err, node.ErrUnreachable) && !errors.Is(err, node.ErrWrongCluster) && strings.Contains(err.Error(), "behind NAT")
				if hasGuests && !down || !hasGuests && err != nil {
					t.Errorf("stage %v, guests=%v, %s: got %v", stage, hasGuests, name, err)
				}
			}
			if err := calledBy(link.PeerAgent); errors.Is(err, node.ErrWrongCluster) != hasGuests {
				t.Errorf("stage %v, guests=%v: an older server's call gets %v", stage, hasGuests, err)
			}
			for name, err := range map[string]error{
				"a Hello to an older server": parseAsOlderServer(Carried(l, hello)),
				"a call to a current server": Admit(metadata.NewIncomingContext(t.Context(), Carried(l, grant)), serverIn(1, stage)),
				"a current server's call":    calledBy(link.GuestAwareAgent),
				"a current server's Hello":   greets(true),
			} {
				if err != nil {
					t.Errorf("stage %v, guests=%v, %s: got %v", stage, hasGuests, name, err)
				}
			}
		}
	}
}
