// Package dnstest is a small DNS server for tests.
package dnstest
