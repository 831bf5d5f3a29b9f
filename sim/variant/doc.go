// Command variant is an example that compares other routing rules with Chord's, under identical churn. To try a rule of
// your own, add it to rules.go, or copy this directory into your own module.
//
//	go run ./sim/variant
package main
