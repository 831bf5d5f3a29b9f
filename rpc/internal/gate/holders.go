package gate

import (
	"fmt"

	"github.com/chordkv/chord/rpc/access"
)

// minPerHolder is how many connections one name may have on any server, as in access.Guard.
const minPerHolder = 512

// admitHolder counts a connection for the name of a token, or returns an error if that name has too many. The guard has
// such a limit too, but for all ports together. It can exceed what this port accepts, so one application could
// otherwise lock out all others, and the operators.
func (c *connLimiter) admitHolder(g *access.Grant) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if limit := max(c.maxClients-c.maxClients/8, minPerHolder); c.holders[g.ID()] >= limit {
		c.share.Budget.NoteRefusal()
		return &access.Refusal{Text: fmt.Sprintf("%s: the token's holder has reached the limit of %d connections", g.Who(), limit), Err: access.ErrCrowded}
	}
	c.holders[g.ID()]++
	return nil
}

// releaseHolder undoes admitHolder.
func (c *connLimiter) releaseHolder(g *access.Grant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := g.ID()
	c.holders[id]--
	if c.holders[id] == 0 {
		delete(c.holders, id)
	}
}
