package typed

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// quotes are those of programs, and those that word processors and web pages put in their place.
const quotes = "\"'`“”„‘’‚«»"

// Value refuses a value that has brought along what belongs to the file or the line that it was set in. Each of
// these is a part of the value to whoever reads settings from there.
func Value(value string) error {
	first, size := utf8.DecodeRuneInString(value)
	last, _ := utf8.DecodeLastRuneInString(value)
	switch {
	case strings.HasSuffix(value, "\r"):
		return errors.New("the value ends with a carriage return (CR); save the file that sets it with Unix line endings")
	case size < len(value) && strings.ContainsRune(quotes, first) && strings.ContainsRune(quotes, last) &&
		!strings.ContainsRune(value[size:len(value)-utf8.RuneLen(last)], first): // else it is a list of quoted values
		return errors.New(`the value includes its surrounding quotes; remove them ("docker run --env-file" and similar tools do not strip quotes)`)
	}
	return filled(value)
}

// Path refuses the path of a file or directory that cannot be meant as it stands, so that nothing is made in a
// place where nobody looks for it.
func Path(path string) error {
	if err := Value(path); err != nil {
		return err
	}
	start, _, _ := strings.Cut(path, "/")
	switch {
	case start == "~", strings.HasPrefix(start, "~") && start != path:
		return fmt.Errorf("%s is expanded only by a shell; give the full path, or write ./%s if the name really starts with that character", start, path)
	case len(start) > 1 && start[0] == '$' && unicode.IsLetter(rune(start[1])):
		return fmt.Errorf("%s is expanded only by a shell; give the full path, or write ./%s if the name really starts with that character", start, path)
	case strings.HasPrefix(path, "file://"):
		return errors.New("the value must be a path, not a URL; remove file://")
	case strings.ContainsFunc(path, unicode.IsControl):
		return errors.New("the path contains a control character")
	case path != strings.TrimSpace(path):
		return errors.New("the path starts or ends with a space")
	}
	return nil
}
