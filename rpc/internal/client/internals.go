package client

import "github.com/chordkv/chord/internal/contract"

// Internal is for Chord's own packages. It is not part of the released API, and neither is its result.
func (c *Client) Internal(contract.InModule) contract.Client { return internals{c} }

// internals implements contract.Client.
type internals struct{ *Client }

// Embedder is a Client, or a type that embeds one. The accessor cannot identify such a type, because that name is
// ambiguous if the type also embeds a node.Process.
type Embedder interface{ embedded() *Client }

func (c *Client) embedded() *Client { return c }

// Within returns what lies behind the accessor of an embedded Client.
func Within(e Embedder) contract.Client { return internals{e.embedded()} }
