// Package servers starts the programs that the frontend tests need: rings of chordd built from this repository, Redis,
// Valkey and memcached. Each listens on a free loopback port or a Unix socket and keeps its files in a given directory,
// so it does not interfere with other programs on the machine.
package servers
