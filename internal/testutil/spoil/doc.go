// Package spoil enumerates the ways in which a disk or another program can damage a file.
package spoil
