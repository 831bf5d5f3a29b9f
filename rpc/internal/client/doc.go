// Package client implements the Go client. A [Client] connects to any server, learns from the responses which server
// owns which key range, and then sends operations directly to the owners. One function, diagnose in retry.go, decides
// what follows a failed attempt: giving up, trying another server, or retrying with the same request ID, which takes
// effect at most once.
//
// The client caches no keys or values. Start reading at Client.Do and do.go. Watches are in watch.go and prefix.go,
// lookups in walk.go, and scans in scan.go.
package client
