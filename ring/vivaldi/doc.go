// Package vivaldi implements Vivaldi network coordinates with heights [Dabek, Cox, Kaashoek, Morris, SIGCOMM 2004].
// They let a server estimate the round-trip time to peers that it has never contacted.
//
// Each server is a point in a plane plus a height, which models its access link. The predicted round-trip time between
// two servers is the distance between their points plus both heights. Whenever a server measures the round trip to a
// peer with a known coordinate, it moves slightly to reduce the prediction error.
package vivaldi
