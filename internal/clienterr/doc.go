// Package clienterr classifies and combines the errors of a ring's client, for package chord and for its locks and
// services.
package clienterr
