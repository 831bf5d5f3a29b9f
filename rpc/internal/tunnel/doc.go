// Package tunnel connects a net.Conn to a stream of RedisService, at either end of the stream.
package tunnel
