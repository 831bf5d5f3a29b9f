// Package dash must not import the frontends.
package dash

import _ "example.com/bad/rpc/door" // want "internal/observe/dash must not depend on rpc/door; use internal/dataformat/keyspace"
