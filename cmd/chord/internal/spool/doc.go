// Package spool holds more data than fits in memory, in temporary files that disappear with the process.
package spool
