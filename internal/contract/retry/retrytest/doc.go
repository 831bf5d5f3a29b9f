// Package retrytest runs one table of failure sequences through a sender, so that all users of package retry are held
// to the same rules.
package retrytest
