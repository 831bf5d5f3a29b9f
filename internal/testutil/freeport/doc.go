// Package freeport reserves loopback addresses for tests that stop a server and restart it at the same address.
//
// The port must stay free while the server is down, even though other tests and test binaries run at the same time. The
// ports are therefore below the kernel's ephemeral range, and each test binary allocates them from blocks of its own.
package freeport
