// Package follow carries the changes of package feed from the owners of keys to the servers whose clients want them.
//
// Each server has a [Log], which queues its own changes for its readers. A [Follower] reads the logs of all servers, and
// tells its [Handler] when it may have missed changes. While no server has a Follower, nothing is recorded or sent. See
// docs/decisions/0046-the-change-feed.md.
package follow
