// Package epoll lets one goroutine wait for input on many sockets. It needs Linux. On other systems [New] fails, and
// the caller must use a goroutine for each socket.
package epoll
