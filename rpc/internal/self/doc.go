// Package self holds what a server tells others about itself. [Local] contains its identity and addresses, hello.go
// converts them to Hello messages, and [Mark] attaches the cluster ID to every RPC so that two clusters can never merge
// by accident. Start reading at Local.
package self
