// Package feed defines the changes that an owner reports about its keys. Keyspace notifications and client tracking are
// built on them.
//
// Package serve produces the changes, package redis names the events of its commands, and package follow carries the
// changes to other servers. See docs/decisions/0046-the-change-feed.md.
package feed
