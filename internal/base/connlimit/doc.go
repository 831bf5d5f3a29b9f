// Package connlimit implements the budget of client connections that all ports of a server share.
package connlimit
