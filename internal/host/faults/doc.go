// Package faults injects failures into a server: clock skew, disk errors, and crashes in the middle of a handoff. It is
// only active in test builds with the tag faults; otherwise each function returns its argument. on.go describes how a
// test selects faults at run time, and crash.go lists the crash points.
//
// Package host wraps each of a server's parts with a function from this package.
package faults
