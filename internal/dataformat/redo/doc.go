// Package redo identifies the records that data format 8 adds. Both kinds describe changes that have not been written
// to their final place yet:
//
//   - A journal holds the records that a transaction writes. Package serve encodes it.
//   - The head of a large collection can hold a log of recent changes, which the owner later writes to the pages. That
//     is a checkpoint. Package collection encodes the log.
//
// The package imports only the standard library, so the core, the stores and the command engine can all use it.
package redo
