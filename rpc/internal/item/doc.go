// Package item implements the memcached commands that read an item and then write it. An [Edit] describes such a
// command as data, so that it can run in two places: on the server that has received it, between a read and a
// conditional write, or as a program at the owner of its key, where no other write can come between the two.
package item
