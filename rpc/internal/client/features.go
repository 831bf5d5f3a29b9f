package client

import "context"

// SupportsSubstituteTags reports whether every server of the ring has node.Hello.SubstituteTags set. It returns an
// error if that is unknown because a server does not respond. It contacts every virtual node, so call it rarely.
func (c *Client) SupportsSubstituteTags(ctx context.Context) (bool, error) {
	members, unknown := c.Ring(ctx, nil)
	asked := make(map[string]bool)
	for _, m := range members {
		if m.Err != nil {
			unknown = m.Err
		}
		if m.Err != nil || asked[m.Node.Addr] {
			continue
		}
		asked[m.Node.Addr] = true
		if hello, err := c.askHello(ctx, m.Node.Addr); err != nil {
			unknown = err
		} else if !hello.SubstituteTags {
			return false, nil
		}
	}
	return unknown == nil, unknown
}
