// Package shardtable is the table that assigns the shards of a chord.Service to its members: its stored format, and the
// rule that balances it. The package does no I/O.
//
// The table stores the result of balancing, so members of different releases need not agree on the rule.
package shardtable
