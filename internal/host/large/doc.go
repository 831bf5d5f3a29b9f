// Package large measures how the work of a server grows with its ring. It contains only tests, which run whole
// servers in virtual time: with TLS, gossip's real library, a Redis port and every background task. This command prints
// the costs of two sizes, and checks their ratios:
//
//	go test ./internal/host/large -v -run TestGrowth/defaults -sizes 25,100
package large
