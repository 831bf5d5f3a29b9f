package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/cli"
)

// didYouMean returns `, did you mean "x"?` for the candidate closest to a mistyped word, and nothing if none is close.
func didYouMean(word string, candidates []string) string {
	if near := cli.Nearest(word, candidates); near != "" {
		return fmt.Sprintf(", did you mean %q?", near)
	}
	return ""
}

// didYouMeanVariable is didYouMean for environment variables. Their common prefix must not make them look alike.
func didYouMeanVariable(variable string, candidates []string) string {
	return didYouMean(variable, slices.DeleteFunc(candidates, func(c string) bool {
		return cli.Nearest(strings.TrimPrefix(variable, envPrefix), []string{strings.TrimPrefix(c, envPrefix)}) == ""
	}))
}
