// Package sharedscripts lets package host connect the script caches of a ring's servers, without adding to the public
// API of the packages rpc and rpc/resp. Package rpc/internal/scriptsearch has the implementation.
package sharedscripts
