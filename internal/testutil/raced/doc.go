// Package raced tells tests whether the race detector is enabled. The detector slows a program down about tenfold and
// finds only concurrency bugs. Tests that compare measurements or run many sequential cases gain nothing from it, so
// they use this package to run fewer cases or to skip themselves.
package raced
