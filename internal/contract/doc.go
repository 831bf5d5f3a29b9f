// Package contract defines what the layers of a server require of each other.
//
// The released interfaces, such as kv.Store and kv.Peers, cannot grow, because applications implement them. The
// interfaces here extend them with everything else that a server uses, and may change freely. Chord's own
// implementations and wrappers have these types, so a missing method is a compile error. An application's
// implementation is adapted once, when the server is created.
//
// # Adding a feature
//
//   - An RPC of the protocol is a method of [Peers], and its handler is a method of [Server]. Both rpc/internal/peers
//     and sim implement the former. Both rpc/internal/server and sim call the latter. The messages go in
//     proto/chord/v1, and their conversions in rpc/internal/wire. (Probe needs neither; see [ProbeByGrant].)
//   - A store method belongs to [Store]. Package node/store implements it twice, and sim implements it for its disk.
//   - Either also needs a default for applications, in peers_adapter.go or store_adapter.go.
//   - Data that travels in a released struct is a plain field, so that applications' transports and stores can keep it.
//   - Whatever else another layer needs from a public type goes behind that type's accessor; see [InModule].
//
// Each subpackage holds the types and rules of one feature that spans several layers.
//
// Six options travel in contexts instead: bulk.Mark, treediff.WithShortPages, census.WithFilter, census.WithVotes,
// forced.RequireQuorum and progress.Attempt. They pass through released signatures that have no parameter for them. Every
// layer must therefore pass its context on.
package contract
