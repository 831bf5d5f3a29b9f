package client

import "github.com/chordkv/chord/internal/contract"

// Internal is for Chord's own packages. Other modules cannot call it.
func (c *Client) Internal(contract.InModule) contract.Client { return internals{c} }

// internals implements contract.Client.
type internals struct{ *Client }
