package epoll

// Event reports that something has arrived on a socket since the previous event.
type Event struct {
	ID     int32 // as passed to Add
	Closed bool  // the peer has stopped sending, or the connection has failed
}
