// Package stray is in no row of the table.
package stray

import _ "example.com/bad/ring" // want "stray is missing from the import table in internal/lint/imports.go (rule 4)"
