// Package eventlog keeps a log of a server's recent events, for the live dashboard and for replays of a recorded run.
package eventlog
