package reach

import "time"

// State says whether and how a peer is called.
type State uint8

const (
	// Direct is the normal state.
	Direct State = iota
	// Bridged means that the peer is called through another server.
	Bridged
	// Down means that the peer answers neither directly nor through another server.
	Down
	// Refused means that the peer answers, but refuses this server's calls because it cannot call back.
	Refused
)

// String returns the name of the state in lower case.
func (s State) String() string {
	return [...]string{Direct: "direct", Bridged: "bridged", Down: "down", Refused: "refused"}[s]
}

// Usable reports whether calls to the peer are sent. If they are not, they fail at once.
func (s State) Usable() bool { return s == Direct || s == Bridged }

// Route is the way that calls to a peer take.
type Route struct {
	State State
	Via   string // the address of the bridge; empty if connections are direct
}

// routeVia returns the usable route through a bridge, or the direct route if via is empty.
func routeVia(via string) Route {
	if via == "" {
		return Route{}
	}
	return Route{State: Bridged, Via: via}
}

// Link describes a peer that is not called directly, for diagnosis.
type Link struct {
	Peer    string
	State   State
	Via     string
	For     time.Duration // how long the state has lasted
	Calling bool          // the peer is down, but its own calls or probes arrive here
}
