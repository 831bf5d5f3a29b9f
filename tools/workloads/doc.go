// Command workloads compares Redis-compatible systems under typical application workloads, such as a job queue or a
// leaderboard. scripts/bench.sh starts the systems and runs this command:
//
//	workloads -system 'ring;127.0.0.1:7400,127.0.0.1:7410' -system 'redis;127.0.0.1:6379;;WAIT 1 0' set queue jobs
//
// The clients of a system are spread over all of its addresses, as they are behind a load balancer. A machine's speed
// varies over time, so the systems take turns in each round, and ratios are computed within a round. The command
// overwrites and deletes keys, so run it only against servers that hold no other data.
package main
