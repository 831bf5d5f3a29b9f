// Package shell writes commands that users will paste into a shell. Their arguments may be untrusted.
package shell
