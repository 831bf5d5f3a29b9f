// Jobs is a worker. Any number of workers split 10,000 jobs among themselves, and each job's result is stored exactly
// once, even if workers start, stop or crash meanwhile. To start a ring and two workers:
//
//	go build ./internal/examples/jobs
//	chordd --dev &
//	./jobs -name ann &
//	./jobs -name bob &
package main
