// Package door is what the listeners for other systems' clients share: package resp speaks Redis's protocol, package
// memcache memcached's. A door takes connections at a process, reads commands, has the ring carry them out, whoever
// owns the keys, and writes the replies. [Batcher] has commands of all connections share messages.
package door
