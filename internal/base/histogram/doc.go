// Package histogram makes frequent observations of a Prometheus histogram cheaper.
//
// One observation of a native histogram writes about six cache lines and searches a concurrent map. Between two
// commands those lines leave the CPU's cache, so a buffer that passes observations on in groups saves most of the cost.
package histogram
