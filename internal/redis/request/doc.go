// Package request parses the commands that Redis clients send, in the RESP format or inline.
package request
