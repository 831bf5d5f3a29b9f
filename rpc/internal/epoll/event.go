package epoll

// TimerID is the ID of the event that Set.WakeAfter causes. No socket should have it.
const TimerID = 0

// Event reports that something has arrived on a socket since the previous event.
type Event struct {
	ID     int32 // as passed to Add
	Closed bool  // the peer has stopped sending, or the connection has failed
}
