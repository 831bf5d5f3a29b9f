// Package typed parses settings as people type them, and rejects values that are almost certainly mistakes: stray
// quotes or line endings, unexpanded shell syntax, and template placeholders. Programs that embed a server use it too,
// so it does not depend on a flag library.
package typed
