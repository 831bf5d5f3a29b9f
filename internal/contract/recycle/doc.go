// Package recycle reuses the slices that the data path needs for every message.
//
// An allocation costs far more than the allocator's own time. New memory is never in the CPU's cache, and it displaces
// code and data that are, including those of the kernel's network stack. A slice that was used a moment ago avoids both
// costs.
//
// Returning a slice is always optional. Code that cannot prove that nothing else refers to a slice, as after a timeout,
// leaves it to the garbage collector.
package recycle
