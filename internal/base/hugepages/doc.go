// Package hugepages moves the densely used memory of a process into huge pages. A server reads its records at random,
// so small pages cause many TLB misses, which are especially expensive in a virtual machine.
//
// The package acts only if Linux leaves that choice to applications, which is the mode "madvise" of transparent huge
// pages. It converts memory that is already resident, in the background. MADV_HUGEPAGE would be simpler, but it
// inflates sparse memory, and lets a page fault wait for the kernel's compaction.
package hugepages
