// Command overload checks that a ring gets slower under too much load, but keeps working. It runs on Linux.
//
//	overload -bin DIR -seed 7 -draws 36     # random draws; every sixth has a fault
//	overload -bin DIR -command set -depth 1000 -connections 200 -shape waiting
//	overload -bin DIR -check                # every command, at a low load
//	overload -bin DIR -plot overload.svg    # successful against offered load, beside Valkey
//	overload -bin DIR -scenario all -seed 7 # bulk commands, bursts with deadlines, and memory limits
//	overload -bin DIR -scenario deadline/go/long -count 30000 -connections 1 -deadline 5s
//
// # Random draws
//
// Each draw starts three servers on disk with default settings, measures the peak rate of a workload, and then applies
// load in one of three shapes:
//
//   - sustained: a multiple of the peak, from clients that do not wait for replies.
//   - burst: the same for 2 s, with a third of the peak before and after.
//   - waiting: each connection sends its next pipeline when it has all replies. The factor does not apply.
//
// Rates count requests. A request is one command, together with the commands that make it repeatable: an LPOP comes with
// a RESTORE of its list. Meanwhile, light clients write and read other keys through the same protocol.
//
// Without a fault, a draw must meet these floors:
//
//   - The throughput is at least half of the peak for GET and SET, and 0.33 of it for other commands. If less than the
//     peak is offered, the shares apply to the offered rate. With values of 10 KB or more, the peak is the mean of a
//     measurement before the load and one after it. A burst is too short for this floor.
//   - Service is normal within 30 s of a burst: no request fails, and less than a second of load is waiting.
//   - There is no takeover, and a light client gets no error. Heavy clients get only refusals that say "overloaded".
//
// In every draw, no server may crash or exceed its memory, a join or snapshot must succeed, and the ring must serve
// requests within 30 s after the load. A command that takes a tenth of its timeout on an idle ring is skipped.
//
// # Scenarios
//
// The flag -scenario selects scenarios by their name or by its first parts, and runs each once. The seed decides their
// order and their dimensions, unless -count, -connections or -deadline fixes those. Consecutive scenarios share a ring
// until one fails, so the printed flags replay a draw on a new ring, and the seed replays the whole run.
//
// A scenario of the kind bulk sends commands that are each a lot of work, such as an MSET of thousands of keys, for the
// time of -duration. Meanwhile, three light Redis clients must get no error, and three light memcached clients must
// complete nine in ten writes. At least one heavy request must succeed. There must be no takeover, and no server may
// exceed its memory.
//
// A scenario of the kind deadline sends one burst of small writes to an idle ring, first with a deadline of 90 s and
// then with the drawn one. No write may fail. A burst fits if the first one takes less than a third of the drawn
// deadline, and it shrinks until it does, unless -count is set. For Redis and memcached, the deadline is the servers'
// timeout, so the second burst gets its own ring. For gRPC and Go, each write in flight has its own goroutine.
//
// A scenario of the kind memory runs each server in a cgroup of 256 MiB or 1 GiB. It sends one server more than that
// server could hold at once: the largest allowed values and oversized ones in every protocol, watches, scripts, or short
// commands on large values. No server may be killed, and the light clients have the same floors as beside bulk commands.
// Oversized requests must be refused. Valid ones must succeed or be refused for load, without any effect, and at least
// one must succeed. However, requests of Go clients may also time out, and those of memcached clients may all do so.
// Uploads that still wait after 6 s are abandoned. These scenarios need root, and fail if they cannot limit the memory.
//
// # Versions and exit codes
//
// The Go client is compiled into this program, so -bin does not select its version.
//
// The command exits with 1 if a floor is missed or a draw cannot be finished, and with 2 if its arguments are invalid.
package main
