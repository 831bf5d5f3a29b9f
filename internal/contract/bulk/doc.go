// Package bulk holds what the layers of a server need in order to copy whole key ranges: reading records in order,
// also as of an earlier moment, and marking an RPC as part of such a copy.
//
// Writing needs no interface of its own. A store on disk recognizes a call of Apply or Replace with at least MinBytes
// of records in the store's order, and ingests those records as a table.
package bulk
