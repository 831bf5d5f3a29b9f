// Package leaktest checks that a test leaves no goroutines behind. Only tests import it.
package leaktest
