// Package serve executes client operations. It runs them on the key's owner, forwards them to that owner, or serves
// reads directly from nearby replicas.
//
// It knows nothing about elections. Start with Server.Do. batch.count acknowledges a write, and batch.confirm or
// batch.finish responds to a read. program.go describes how programs run.
package serve
