// Package overlay is a package below node. It waits through others, which it does not know.
package overlay
