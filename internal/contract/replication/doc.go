// Package replication describes which key ranges a server is serving, and which of their replicas are not in sync. The
// metrics, chord status, chord doctor and the dashboard all use this description.
package replication
