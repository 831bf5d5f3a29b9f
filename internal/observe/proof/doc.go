// Package proof checks whether the recorded operations on one key are linearizable, given that the key's versions only
// increase. It needs neither a clock nor a search, because only one order can be correct: version order, with each
// write before the reads that saw it. If no two records contradict that order, every operation took effect at some
// moment between its start and its end. The package knows nothing about rings or servers.
package proof
