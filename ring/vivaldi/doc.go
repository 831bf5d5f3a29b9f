// Package vivaldi implements Vivaldi network coordinates [Dabek, Cox, Kaashoek, Morris, SIGCOMM 2004]. The coordinates
// let a server estimate the round-trip time to peers that it has never contacted.
//
// A server's coordinate is a point in a plane plus a height. The height models the delay of the server's access link.
// The predicted round-trip time between two servers is the distance between their points plus both heights. Whenever a
// server measures the round trip to a peer with a known coordinate, the server adjusts its own coordinate slightly to
// reduce the prediction error.
package vivaldi
