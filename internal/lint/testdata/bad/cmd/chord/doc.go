// Command chord must not import the frontends through another package either.
package main

import (
	_ "example.com/bad/internal/dataformat/keyspace"
	_ "example.com/bad/internal/observe/dash" // want "cmd/chord must not depend on rpc/door; use internal/dataformat/keyspace"
)

func main() {}
