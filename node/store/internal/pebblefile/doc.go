// Package pebblefile reads Pebble's files without Pebble's database. Their formats are private to Pebble, so this
// package and its subpackage direct are the code to review when Pebble is upgraded. No other package parses them.
//
//   - files.go: the names of the files, their checksums, and ranges of disk keys.
//   - chunks.go: the records of logs and manifests.
//   - table.go: finding the readable and the corrupt parts of a table ([Tables]).
//   - mark.go: the store's own record of how much of the logs and the manifest is synced ([SyncMark]).
//   - verify.go: checking a closed store before Pebble opens it ([Closed]).
//   - rescue.go: copying the readable records of a store that fails that check.
//   - Package direct: reads of uncached keys straight from the tables.
package pebblefile
