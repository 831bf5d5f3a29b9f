// Package survey finds all servers of a running ring and reads their status and inventory. It calls only
// ObserveService.Observe, which changes nothing. "chordsim rehearse" and "chord bench --costs" use it.
package survey
