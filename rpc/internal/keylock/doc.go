// Package keylock provides one lock for each key, within one process. The frontends use it to reduce contention at
// the owners. No guarantee depends on these locks, because other servers do not see them.
package keylock
