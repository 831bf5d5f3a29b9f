// Package telemetry implements a server's metrics, event log and readiness checks. Begin in events.go, which counts and
// logs each event of a node.Process. metrics.go defines the counters and the gauges that are read at each scrape.
// store.go, gossip.go and replication.go define the metrics of those components, and components.go those of the others.
// ready.go serves /readyz, and pages.go routes the HTTP endpoints.
//
// Package host starts and stops the server and owns the listener.
package telemetry
