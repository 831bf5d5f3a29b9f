// Package deadline provides contexts whose timers are shared. A context from context.WithTimeout costs several
// allocations and a timer, which is too much to spend on every command.
package deadline
