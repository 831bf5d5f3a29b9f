// Package headroom defines what a server tells the owners of its key ranges about the space in its store.
package headroom
