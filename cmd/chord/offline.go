package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// noteOffline implements rpc.ClientConfig.OnOffline.
func (a *app) noteOffline(addr string) {
	noted := a.offline.Swap(true)
	if noted {
		return
	}
	if bar := a.progressTo(); bar != nil {
		fmt.Fprint(bar, "\r\x1b[K") // clears a progress bar
	}
	a.Note("The peer at %s works offline: reads may be stale, and writes wait on that peer until it has a quorum.", addr)
}

// offlineCommands are the commands that a peer can serve without a quorum.
var offlineCommands = []string{"get", "put", "del", "mget", "mput", "mdel", "keys", "export"}

// advisePeers adapts the hint for a missing quorum to a peer-to-peer ring.
func (a *app) advisePeers(f *cli.Failure) {
	var oe *rpc.OpError
	if !errors.As(f.Err, &oe) || oe.Outcome == rpc.OutcomeUnknown || !lacksQuorum(f, oe) || len(a.dialed) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), hintTimeout)
	defer cancel()
	hello, err := a.dialed[0].Hello(ctx) // normally cached, because a server has responded
	usual := explain(oe).Hint            // a command may have added its own advice
	switch settings := hello.PeerSettings; {
	case err != nil || settings == nil:
	case settings.WorkOffline:
		advice := fmt.Sprintf(`After %v without a quorum, a peer serves gets and listings from its own copy, and accepts plain puts and deletes. `+
			`Other operations, and reads of keys outside that copy, need a quorum. Run "chord doctor" to see which peers are missing.`, settings.ForgetDead)
		f.Hint = strings.Replace(f.Hint, usual, advice, 1)
	case slices.Contains(offlineCommands, a.command) && a.globals.level != node.LevelAll:
		f.Hint += " To let a peer serve its own copy without a quorum, start all peers with --work-offline."
	}
}
