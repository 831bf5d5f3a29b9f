// Package contract declares RPCs that the released interface lacks.
package contract

type Peers interface{ Probe() }
