package connlimit

// These functions make a component use a budget, without adding to the public API of its package. That package sets the
// variable when it is initialized. Call them before the component accepts connections.
var (
	ShareDoor  func(server any, b *Budget) // takes a *door.Server
	ShareRPC   func(server any, b *Budget) // takes an *rpc.Server
	ShareGuard func(guard any, b *Budget)  // takes an *access.Guard
)
