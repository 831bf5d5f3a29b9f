// Package errlike creates errors that match a sentinel error in errors.Is, but do not print the sentinel's text.
package errlike
