// Package forced defines what servers store, exchange and report about forced elections, which continue without a
// quorum. See docs/decisions/0043-reopening-a-lost-range.md.
package forced
