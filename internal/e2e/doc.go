// Package e2e tests the programs as users run them: real chordd servers with disks on loopback, killed with SIGKILL,
// and accessed through the chord command, the Go client, and the Redis and memcached protocols. It contains only tests.
//
// A few tests run in the quick tier. The rest need CHORD_FULL=1 (see package testtier) and -timeout 20m. With -short,
// no test starts a server.
//
// The programs are built without the race detector, so that they run at their real speed, and -race therefore skips
// these tests. The exception is TestSoak with CHORD_LONG=1 and -race, which builds chordd with the detector.
package e2e
