// Package tunnel carries a connection over a gRPC stream: a Redis connection over RedisService.Connect, or a connection
// between two servers over BridgeService.Connect or RelayService.
package tunnel
