// Package forced connects forced elections, which continue without a quorum, to the program that hosts a server. See
// docs/decisions/0043-reopening-a-lost-range.md.
package forced
