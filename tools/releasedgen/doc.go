// Command releasedgen generates the tests of internal/released. They use every exported name of every importable
// package of a release, as a program written against that release would. After a release, run it with the commit or
// tag:
//
//	go -C tools run ./releasedgen v1.2.3
package main
