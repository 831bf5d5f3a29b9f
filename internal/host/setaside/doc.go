// Package setaside keeps the records that a server held when a forced election continued without it. The ring never
// reads them again. They stay until an operator discards them, and can be exported until then.
package setaside
