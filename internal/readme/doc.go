// Package readme tests the repository's documentation. It contains only tests.
//
// The quick tier checks that links and anchors resolve, that the flags and error messages named in the documents exist,
// and that every guarantee in docs/internals/specification.md has a test.
//
// The full tier also runs the examples. An HTML comment on the line above a fenced code block says what to do with it:
//
//	<!-- run -->                          run the block in Bash
//	<!-- run: background until URL -->    start the block, and continue once URL responds with 200
//	<!-- run: scaled down by FLAGS -->    run the block with FLAGS appended, or verbatim with CHORD_LONG=1
//	<!-- go: program -->                  run the block as a Go program
//	<!-- go: run -->                      run that program with the block in place of its function run
//	<!-- output -->                       the output of the previous block ends with this text
//	<!-- output: sample -->               like output, for text whose numbers and IDs vary (see missingLines)
package readme
