// Command overload checks that a ring gets slower under too much load, but keeps working. It runs on Linux.
//
//	overload -bin DIR -seed 7 -draws 36     # random draws; every sixth has a fault
//	overload -bin DIR -command set -depth 1000 -connections 200 -shape waiting
//	overload -bin DIR -check                # every command, at a low load
//	overload -bin DIR -plot overload.svg    # successful against offered load, beside Valkey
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
// The Go client is compiled into this program, so -bin does not select its version.
//
// The command exits with 1 if a floor is missed or a draw cannot be finished, and with 2 if its arguments are invalid.
package main
