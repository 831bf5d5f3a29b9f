// Command chord must not import the frontends through another package either.
package main

import (
	_ "example.com/bad/internal/keyspace"
	_ "example.com/bad/internal/observe/dash" // want "cmd/chord must not depend on rpc/door; use internal/keyspace"
)

func main() {}
