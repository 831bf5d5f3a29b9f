// Package arcset treats a slice of key ranges as a set of ring positions. No function modifies its arguments.
package arcset
