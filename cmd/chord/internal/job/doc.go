// Package job runs a command for no longer than a lease lasts, together with the processes that it starts.
//
// On Unix, the command leads a new process group. A second process, the guard, starts it, and kills the job if this
// program dies or the lease runs out. On Windows, the processes belong to a job object, which ends when this program
// does.
package job
