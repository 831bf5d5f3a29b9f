// Package census gives access to the counts that a store keeps of its records, by database and by key range. With those
// counts, DBSIZE need not list keys, and a listing can skip the key ranges that hold only keys of other databases.
//
// See docs/decisions/0040-key-counts.md.
package census
