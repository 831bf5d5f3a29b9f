package format

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// jsonStream reads a JSON text part by part, so that only the largest part has to fit into memory. It keeps to the
// letter: what is not UTF-8, and half a surrogate pair, is an error.
type jsonStream struct {
	*jsontext.Decoder
	part       partLimiter
	collection int   // bytes that a part may have which is an object or array
	read       int64 // entries begun
}

func newJSONStream(in io.Reader, o readOptions) *jsonStream {
	s := &jsonStream{part: partLimiter{r: in, max: 2*o.maxBytes + headBytes}, collection: o.collectionBytes()}
	s.part.renew()
	// The names of all keys of a dump would fill the memory. Where one comes twice, the last wins, as in every format.
	s.Decoder = jsontext.NewDecoder(&s.part, jsontext.AllowDuplicateNames(true))
	return s
}

// next returns the next part whole.
func (s *jsonStream) next() (jsontext.Value, error) {
	if kind := s.PeekKind(); kind == '{' || kind == '[' {
		s.part.left = max(s.part.left, s.collection)
	}
	v, err := s.ReadValue()
	if errors.Is(err, errTooLong) {
		return nil, fmt.Errorf("entry %d: %w", s.read, errTooLong)
	}
	return v, jsonError(err)
}

// skip passes over the next part, whatever its size.
func (s *jsonStream) skip() error {
	s.part.left = math.MaxInt
	err := s.SkipValue()
	s.part.renew()
	return jsonError(err)
}

// token returns the next token, of which the length is bounded.
func (s *jsonStream) token() (jsontext.Token, error) {
	s.part.renew()
	t, err := s.ReadToken()
	return t, jsonError(err)
}

// PeekKind tells what comes next.
func (s *jsonStream) PeekKind() jsontext.Kind {
	s.part.renew()
	return s.Decoder.PeekKind()
}

// eachChild calls member for each element of the array or object that comes next, to read it.
func (s *jsonStream) eachChild(member func() error) error {
	if _, err := s.token(); err != nil {
		return err
	}
	for s.PeekKind() != ']' && s.PeekKind() != '}' {
		if err := member(); err != nil {
			return err
		}
	}
	_, err := s.token()
	return err
}

// eachObject gives emit what parse makes of each object of a text that has them one after the other, or in arrays.
func (s *jsonStream) eachObject(parse func(object jsontext.Value) Entry, emit func(Entry) error) error {
	one := func() error {
		s.read++
		v, err := s.next()
		if err != nil {
			return err
		}
		e := parse(v)
		e.Number = s.read
		return emit(e)
	}
	for {
		var err error
		if s.PeekKind() == '[' {
			err = s.eachChild(one)
		} else {
			err = one()
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// jsonError words what is wrong with a JSON text. io.EOF, the end between two values, stays.
func jsonError(err error) error {
	var syntax *jsontext.SyntacticError
	switch {
	case err == nil || err == io.EOF: //nolint:errorlint // a wrapped one is none
		return err
	case errors.Is(err, errTooLong):
		return errTooLong
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the JSON is truncated")
	case errors.As(err, &syntax):
		if errors.Is(err, jsontext.ErrDuplicateName) {
			return fmt.Errorf("duplicate field %q", syntax.JSONPointer.LastToken())
		}
		return fmt.Errorf("invalid JSON: %w at byte %d", syntax.Err, syntax.ByteOffset+1)
	}
	return err
}

// jsonNames returns the names of the members of the first object in a JSON text, as far as its beginning shows them,
// and whether that is in an array, or followed by another object.
func jsonNames(head []byte) (names []string, inArray, more bool) {
	if line := firstLine(head); bytes.IndexByte(line, '\t') >= 0 && !beginsJSON(line) {
		return nil, false, false // a key or a value may well look like JSON
	}
	d := jsontext.NewDecoder(bytes.NewReader(head), jsontext.AllowDuplicateNames(true))
	if d.PeekKind() == '[' {
		_, _ = d.ReadToken()
		inArray = true
	}
	if d.PeekKind() != '{' {
		return nil, inArray, false
	}
	_, _ = d.ReadToken()
	for d.PeekKind() == '"' {
		name, err := d.ReadToken()
		if err != nil {
			break
		}
		names = append(names, name.String())
		if d.SkipValue() != nil {
			return names, inArray, false
		}
	}
	if d.PeekKind() == '}' {
		_, _ = d.ReadToken()
		more = !inArray && d.PeekKind() == '{'
	}
	return names, inArray, more
}

// jsonObjects returns the first objects of a JSON text that has them one after the other, or in an array.
func jsonObjects(head []byte) (all []map[string]jsontext.Value) {
	d := jsontext.NewDecoder(bytes.NewReader(head), jsontext.AllowDuplicateNames(true))
	if d.PeekKind() == '[' {
		_, _ = d.ReadToken()
	}
	for d.PeekKind() == '{' {
		v, err := d.ReadValue()
		if err != nil {
			break
		}
		var object map[string]jsontext.Value
		if json.Unmarshal(v, &object) == nil {
			all = append(all, object)
		}
	}
	return all
}

// membersOf returns a member of the first objects, as far as it is text.
func membersOf(head []byte, name string) (all [][]byte) {
	for _, object := range jsonObjects(head) {
		if text, err := jsonText(name, object[name]); err == nil {
			all = append(all, text)
		}
	}
	return all
}

// beginsJSON reports whether a line is a JSON value, or the beginning of one, without a TAB behind it.
func beginsJSON(line []byte) bool {
	if line[0] != '{' && line[0] != '[' {
		return false
	}
	d := jsontext.NewDecoder(bytes.NewReader(line), jsontext.AllowDuplicateNames(true))
	if err := d.SkipValue(); err != nil {
		return errors.Is(err, io.ErrUnexpectedEOF)
	}
	return bytes.IndexByte(line[d.InputOffset():], '\t') < 0
}

// jsonText returns a member that has to be text.
func jsonText(name string, v jsontext.Value) ([]byte, error) {
	what := ""
	switch v.Kind() {
	case '"':
		return jsontext.AppendUnquote([]byte{}, v)
	case '0':
		return nil, fmt.Errorf(`%s must be a string, such as "%s", but is a number`, name, v)
	case 't', 'f':
		return nil, fmt.Errorf(`%s must be a string, such as "%s", but is %s`, name, v, v)
	case 'n':
		return nil, fmt.Errorf(`%s is null; use "" for an empty string, or remove the entry`, name)
	case '{':
		what = "an object"
	case '[':
		what = "an array"
	}
	return nil, fmt.Errorf(`%s must be a string, but is %s; to convert values to strings, run the file through "jq -c '.value |= tostring'"`, name, what)
}

// jsonBase64 returns the bytes of a member that has to be base64.
func jsonBase64(name string, v jsontext.Value) ([]byte, error) {
	text, err := jsonText(name, v)
	if err != nil {
		return nil, err
	}
	b, err := base64.StdEncoding.AppendDecode([]byte{}, text)
	if err != nil {
		return nil, fmt.Errorf("%s is not valid base64", name)
	}
	return b, nil
}

// partLimiter is a reader that fails where a part of a file is longer than it may be: a quotation mark that is never
// closed would otherwise bring the rest of the file into memory.
type partLimiter struct {
	r         io.Reader
	max, left int
}

// renew is for the beginning of a part.
func (a *partLimiter) renew() { a.left = a.max }

func (a *partLimiter) Read(p []byte) (int, error) {
	if a.left <= 0 {
		return 0, errTooLong
	}
	n, err := a.r.Read(p[:min(len(p), a.left)])
	a.left -= n
	return n, err
}
