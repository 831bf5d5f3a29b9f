// Package keyindex finds a key's position in a list that only grows.
//
// A transaction can use hundreds of thousands of keys. A Go map would copy each key, hash all of them again whenever it
// grew, and give the garbage collector two pointers per key to follow. An Index stores only hashes and positions.
package keyindex
