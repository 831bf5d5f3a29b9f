// Package burst tells the caller of a batch of operations that several of its answers are about to arrive together.
//
// Answers are delivered one at a time, through callbacks whose signatures are part of the API. The signal therefore
// travels in the batch's context.
package burst
