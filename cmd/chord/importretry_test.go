package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/retry/retrytest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

func TestImportFailureSequences(t *testing.T) {
	retrytest.Sender{WaitsForSpace: true, Put: func(t *testing.T, respond func(node.Op) error) error {
		im := newImporter(importConfig{keyDeadline: time.Minute}, importCheckpoint{}, func(_ context.Context, op node.Op) (node.Result, error) {
			err := respond(op)
			if err == nil {
				return node.Result{}, nil
			}
			failed := &rpc.OpError{Write: true, Err: err}
			if errors.Is(err, node.ErrUnknown) {
				failed.Outcome = rpc.OutcomeUnknown
			}
			return node.Result{}, failed
		}, func(error) {})
		_, err := im.retry(t.Context(), node.Op{Kind: node.OpPut, Key: []byte("k")})
		var failed *rpc.OpError
		if err != nil && (!errors.As(err, &failed) || (failed.Outcome == rpc.OutcomeUnknown) != errors.Is(err, node.ErrUnknown)) {
			t.Errorf("the Outcome field of %q does not cover all attempts", err)
		}
		return err
	}}.Run(t, raced.Bubble)
}
