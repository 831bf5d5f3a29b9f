// Package shell quotes arguments in commands that users will paste into a shell. The arguments may be untrusted.
package shell
