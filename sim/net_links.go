package sim

import "slices"

// linkFault is a set of links that drop messages.
type linkFault struct {
	affects   func(from, to int) bool
	callsOnly bool // responses pass
}

// CutLinks drops all messages, in both directions, between every two hosts for which cut returns true. The function cut
// receives host numbers, the lower one first, and must always return the same result for a pair. The links stay cut
// until restore or Heal is called.
func (n *Net) CutLinks(cut func(a, b int) bool) (restore func()) {
	return n.addLinkFault(&linkFault{affects: func(from, to int) bool { return cut(min(from, to), max(from, to)) }})
}

// BlockCalls drops the requests from one host to another if blocked returns true for their numbers. Unlike Block, it
// lets responses pass, so calls in the opposite direction still succeed. A firewall that tracks connections has this
// effect. The calls stay blocked until restore or Heal is called.
func (n *Net) BlockCalls(blocked func(from, to int) bool) (restore func()) {
	return n.addLinkFault(&linkFault{affects: blocked, callsOnly: true})
}

func (n *Net) addLinkFault(f *linkFault) (restore func()) {
	n.links = append(n.links, f)
	n.cut = true
	return func() {
		n.links = slices.DeleteFunc(n.links, func(other *linkFault) bool { return other == f })
		n.cut = len(n.links) > 0 || n.groups != nil || n.muted != nil || n.blocks != nil
	}
}

// CanCall reports whether the network carries a request from one host directly to another, and the response back. It
// does not check that the hosts are running.
func (n *Net) CanCall(from, to *Host) bool { return n.canCall(from.number, to.number) }

func (n *Net) canCall(from, to int32) bool { return n.carriesRequest(from, to) && n.reaches(to, from) }

// carriesRequest reports whether a request gets from one host to another.
func (n *Net) carriesRequest(from, to int32) bool {
	return n.reaches(from, to) && !n.linkDrops(from, to, true)
}

// linkDrops reports whether a link fault of the given sort affects the messages from one host to another.
func (n *Net) linkDrops(from, to int32, callsOnly bool) bool {
	for _, f := range n.links {
		if f.callsOnly == callsOnly && from != to && f.affects(int(from), int(to)) {
			return true
		}
	}
	return false
}
