// Package readme holds the documents of this repository to their word: the commands of README.md are run as they stand,
// every promise of docs/guarantees.md has a test, and links lead somewhere. It holds
// tests only.
package readme
