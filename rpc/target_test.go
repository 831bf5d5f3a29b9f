package rpc_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// TestForProcess: whatever an operator asks of another process is refused, and not done, on both listeners.
func TestForProcess(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var did []string
		opts := rpc.AdminOptions{
			Leave:  func(context.Context) error { did = append(did, "leave"); return nil },
			Backup: func(context.Context, string) error { did = append(did, "backup"); return nil },
		}
		s := serve(t, &stub{repair: func(context.Context, ring.Arc, func(node.Repaired)) error { did = append(did, "repair"); return nil }}, rpc.ServerOptions{Admin: &opts})
		for name, c := range map[string]chordv1.AdminServiceClient{"its own": admin(t, s, opts), "that of peers": chordv1.NewAdminServiceClient(dial(t, s.addr))} {
			calls := map[string]func(ctx context.Context) error{
				"status": func(ctx context.Context) error { _, err := c.Status(ctx, &chordv1.StatusRequest{}); return err },
				"drain":  func(ctx context.Context) error { _, err := c.Drain(ctx, &chordv1.DrainRequest{}); return err },
				"backup": func(ctx context.Context) error { _, err := c.Backup(ctx, &chordv1.BackupRequest{}); return err },
				"leave":  func(ctx context.Context) error { _, err := c.Leave(ctx, &chordv1.LeaveRequest{}); return err },
				"repair": func(ctx context.Context) error {
					stream, err := c.Repair(ctx, &chordv1.RepairRequest{})
					for err == nil {
						_, err = stream.Recv()
					}
					if errors.Is(err, io.EOF) {
						return nil
					}
					return err
				},
			}
			own := s.local.Identity.Process
			for call, f := range calls {
				err := f(rpc.ForProcess(t.Context(), []byte("somebody else...")))
				if answer := rpc.Answered(s.addr, err); answer == nil || !errors.Is(answer, rpc.ErrWrongProcess) || !strings.Contains(answer.Error(), s.local.Identity.String()) {
					t.Errorf("%s listener: %s for another process: got %v", name, call, err)
				}
				if len(did) > 0 || s.Draining() {
					t.Fatalf("%s listener: %s for another process was carried out", name, call)
				}
			}
			for call, f := range calls {
				if err := f(rpc.ForProcess(t.Context(), own[:])); err != nil {
					t.Errorf("%s listener: %s: %v", name, call, err)
				}
			}
			if len(did) != 3 || !s.Draining() {
				t.Errorf("%s listener: it has done %v, and drains: %v", name, did, s.Draining())
			}
			did = nil
			s.SetDraining(false)
		}
	})
}

// TestOperatorsHaveTime: what bounds the calls of clients does not cut an operator's short.
func TestOperatorsHaveTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serve(t, &stub{}, rpc.ServerOptions{DefaultTimeout: time.Millisecond, MaxTimeout: time.Millisecond, Admin: &rpc.AdminOptions{
			Leave: func(ctx context.Context) error {
				if deadline, ok := ctx.Deadline(); ok {
					return errors.New("it has to be done at " + deadline.String())
				}
				return nil
			},
		}})
		if _, err := chordv1.NewAdminServiceClient(dial(t, s.addr)).Leave(t.Context(), &chordv1.LeaveRequest{}); err != nil {
			t.Error(err)
		}
	})
}

// TestRepairEndsWithServer: a server that stops does not wait until arcs have been compared.
func TestRepairEndsWithServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		begun := make(chan struct{})
		s := serve(t, &stub{repair: func(ctx context.Context, _ ring.Arc, _ func(node.Repaired)) error {
			close(begun)
			<-ctx.Done()
			return ctx.Err()
		}}, rpc.ServerOptions{Admin: &rpc.AdminOptions{}})
		stream, err := chordv1.NewAdminServiceClient(dial(t, s.addr)).Repair(t.Context(), &chordv1.RepairRequest{})
		if err != nil {
			t.Fatal(err)
		}
		<-begun
		s.GracefulStop(t.Context())
		for err == nil {
			_, err = stream.Recv()
		}
		if answer := rpc.Answered(s.addr, err); answer == nil || !errors.Is(answer, node.ErrNotReady) {
			t.Errorf("got %v, want %v", err, node.ErrNotReady)
		}
	})
}
