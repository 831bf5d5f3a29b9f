// Package cut defines the protocol that captures the state of a whole ring at one moment, and implements its
// coordinator. Package serve implements the servers' side. Package take connects the two over the network, and the
// simulator does so in virtual time.
//
// The coordinator completes each of these steps on all owners before it begins the next:
//
//  1. Survey. Each server reports the key ranges that it owns with a quorum. Unless those cover the ring, the attempt
//     ends here, without delaying any write.
//  2. Pause. Each owner holds back new commits, waits for those in flight, and opens a view of its store.
//  3. Resume. Each owner lets its commits continue, and then has a quorum confirm the ballots that it had in step 2.
//
// Let T be a moment between steps 2 and 3. An owner's view has every record that was committed in its ranges before the
// view was opened. The owner has committed nothing from then until T, because step 3 fails if the pause has ended by
// itself. No other owner has committed anything before T, because a quorum had promised no newer ballot after T. If the
// confirmed ranges cover the ring, the views together are therefore the ring's state at T. No step compares clocks.
//
// A command that needs several commits may be unfinished at T. The state is then one that a power failure could have
// left, and journals complete it in the same way. See docs/decisions/0052-snapshots.md.
package cut
