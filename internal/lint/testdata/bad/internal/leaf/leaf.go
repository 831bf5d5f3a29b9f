// Package leaf imports nothing, so every package outside ring and node may import it.
package leaf

var Hook func()
