// Package doors holds the end-to-end tests of chordd's Redis and memcached frontends. They use real client libraries,
// compare the replies to random commands and to fixed scenarios with those of redis-server and memcached, kill servers
// under load, and exceed limits. The package is a separate module, so that the main module does not depend on client
// libraries.
//
// Tests that need another program, such as redis-server, are skipped if it is not installed.
package doors
