// Package costs defines the file that "chord bench --costs" writes and that capacity planning reads. The file says what
// a record and an operation cost on the machines of one ring.
package costs
