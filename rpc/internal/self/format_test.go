package self

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

type fakeSwitch struct {
	dataformat.Switch
	step dataformat.Step
}

func (f *fakeSwitch) Step() dataformat.Step { return f.step }

func (f *fakeSwitch) Adopt(step dataformat.Step) error {
	f.step = max(f.step, step)
	return nil
}

func serverIn(cluster byte, stage dataformat.Stage) *Local {
	l := &Local{Format: &fakeSwitch{step: dataformat.Step(stage)}}
	l.SetCluster(node.ClusterID{cluster})
	return l
}

func TestAdmitServer(t *testing.T) {
	const hello, grant = chordv1.RingService_Hello_FullMethodName, chordv1.ReplicaService_Grant_FullMethodName
	old := metadata.Pairs(clusterKey, node.ClusterID{1}.String())
	active := serverIn(1, dataformat.Active)
	for name, c := range map[string]struct {
		carried       metadata.MD
		method        string
		before, after dataformat.Stage
		want          error
	}{
		"old caller before the upgrade": {old, grant, dataformat.Waiting, dataformat.Waiting, nil},
		"old caller at the fence":       {old, grant, dataformat.Fencing, dataformat.Fencing, node.ErrWrongCluster},
		"old caller while draining":     {old, grant, dataformat.Draining, dataformat.Draining, node.ErrWrongCluster},
		"old caller in a downgrade":     {old, grant, dataformat.Held, dataformat.Held, nil},
		"caller is ahead":               {Carried(active, grant), grant, dataformat.Waiting, dataformat.Active, nil},
		"caller is behind":              {Carried(serverIn(1, dataformat.Waiting), grant), grant, dataformat.Active, dataformat.Active, nil},
		"caller missed the downgrade":   {Carried(active, grant), grant, dataformat.Held, dataformat.Held, node.ErrNotReady},
		"its handshake":                 {Carried(active, hello), hello, dataformat.Held, dataformat.Held, nil},
		"caller of another ring":        {Carried(serverIn(2, dataformat.Active), grant), grant, dataformat.Waiting, dataformat.Waiting, node.ErrWrongCluster},
		"caller without a ring":         {Carried(serverIn(0, dataformat.Active), hello), hello, dataformat.Waiting, dataformat.Waiting, nil},
		"malformed step":                {metadata.Pairs(stepKey, "-1"), grant, dataformat.Waiting, dataformat.Waiting, node.ErrInvalid},
	} {
		l, ctx := serverIn(1, c.before), metadata.NewIncomingContext(t.Context(), c.carried)
		err := Admit(ctx, l)
		if err == nil {
			err = AdmitServer(ctx, l, c.method)
		}
		if !errors.Is(err, c.want) || l.step().StageOf(8) != c.after {
			t.Errorf("%s: got %v in the stage %v, want %v in the stage %v", name, err, l.step().StageOf(8), c.want, c.after)
		}
	}
}

// An old server parses the cluster ID of every RPC with ParseClusterID, and returns the error.
func TestOldServerRejectsFence(t *testing.T) {
	for stage := range dataformat.Held + 1 {
		l := serverIn(1, stage)
		_, rejected := ParseClusterID(Carried(l, "")[clusterKey][0])
		if rejected != nil {
			rejected = ExplainFence("old", errors.Join(node.ErrWrongCluster, rejected))
		}
		greeted := Greeted(l, &node.Hello{Cluster: node.ClusterID{1}})
		fenced := stage != dataformat.Waiting && stage != dataformat.Held
		for _, err := range []error{rejected, greeted} {
			if errors.Is(err, node.ErrUnreachable) != fenced || errors.Is(err, node.ErrWrongCluster) {
				t.Errorf("in the stage %v, got %v", stage, err)
			}
		}
	}
}

// A server of format 8 sends the ring's step like any other, and removes only its own fence from a cluster ID.
func TestFenceOfFormat9(t *testing.T) {
	for stage := range dataformat.Held + 1 {
		l, step := serverIn(1, 0), dataformat.Upgraded.Next(stage)
		md := metadata.Pairs(clusterKey, node.ClusterID{1}.String()+"/data-format-8", stepKey, fmt.Sprint(step))
		caller := AdmitServer(metadata.NewIncomingContext(t.Context(), md), l, "")
		_, callee := ParseClusterID(strings.TrimSuffix(Carried(l, "")[clusterKey][0], "/data-format-8"))
		for i, err := range []error{caller, callee, Greeted(l, &node.Hello{DataFormat: 8})} {
			if fenced := stage != dataformat.Waiting && stage != dataformat.Held; (err != nil) != fenced {
				t.Errorf("check %d in the stage %v: got %v", i, stage, err)
			}
		}
	}
}
