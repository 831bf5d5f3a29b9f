// Package clitest has checks that apply to every command of a program: flags reject empty values and unfilled template
// placeholders, and output fits an 80-column terminal.
package clitest
