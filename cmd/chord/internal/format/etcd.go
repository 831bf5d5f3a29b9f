package format

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// etcdPair is an element of "kvs" in the answer to a range request, as etcdctl and etcd's JSON gateway print it.
type etcdPair struct {
	Key   jsontext.Value `json:"key"`
	Value jsontext.Value `json:"value"` // missing if it is empty
	Lease jsontext.Value `json:"lease"`

	CreateRevision jsontext.Value `json:"create_revision"`
	ModRevision    jsontext.Value `json:"mod_revision"`
	Version        jsontext.Value `json:"version"`

	Others map[string]jsontext.Value `json:",embed"`
}

func isEtcd(head []byte) bool {
	names, inArray, _ := jsonNames(head)
	return !inArray && len(names) > 0 && (names[0] == "header" || slices.Contains(names, "kvs")) || isEtcdPairs(head)
}

// isEtcdPairs recognizes pairs that were taken out of the answer, unless they were decoded, too.
func isEtcdPairs(head []byte) bool {
	if names, _, _ := jsonNames(head); !slices.Contains(names, "mod_revision") {
		return false
	}
	return decodes(membersOf(head, "key"))
}

// readEtcd reads one answer, or several one after the other.
func readEtcd(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	head, _ := in.Peek(in.Buffered())
	if o.guessed && bytes.Contains(head, []byte(`"key"`)) && !bytes.Contains(head, []byte(`"value"`)) {
		return errors.New("the dump contains keys but no values; if you ran etcdctl with --keys-only, export again without that flag; if the values really are empty, use --format etcd")
	}
	s := newJSONStream(in, o)
	if names, _, _ := jsonNames(head); slices.Contains(names, "key") {
		return s.eachObject(parseEtcd, emit) // they were taken out of the answer
	}
	var pages etcdPages
	for {
		switch s.PeekKind() {
		case '{':
		case 0:
			if _, err := s.token(); !errors.Is(err, io.EOF) {
				return err
			}
			if pages.cutOff() {
				return emit(Entry{Number: s.read + 1, Skip: true, LeftOut: []string{"rest of an etcd dump that a limit has cut off"}})
			}
			return nil
		default:
			return errors.New(`the input is not the output of "etcdctl get --prefix '' -w json"`)
		}
		first, count, more := s.read, int64(0), false
		err := s.eachChild(func() error {
			name, err := s.token()
			if err != nil {
				return err
			}
			switch member := name.String(); {
			case member == "kvs" && s.PeekKind() == '[':
				return s.eachChild(func() error {
					s.read++
					v, err := s.next()
					if err != nil {
						return err
					}
					e := parseEtcd(v)
					e.Number = s.read
					return emit(e)
				})
			case member == "count" && s.PeekKind() == '0':
				number, err := s.token()
				if err == nil {
					count, _ = strconv.ParseInt(number.String(), 10, 64) // with 0, no page seems to continue another
				}
				return err
			case member == "more" && s.PeekKind() == 't':
				more = true
				o.warn("The etcd response was cut off by a limit, so the file contains only some of the keys.")
			}
			return s.skip()
		})
		if err != nil {
			return err
		}
		pages.add(s.read-first, count, more)
	}
}

// etcdPages tells the pages of one listing from responses that a limit has cut off. A response counts the keys from its
// own first key to the end of the range.
type etcdPages struct {
	more bool  // the latest response was cut off
	left int64 // keys that it has left out
	gap  bool  // an earlier response was cut off, and not continued
}

func (p *etcdPages) add(keys, count int64, more bool) {
	p.gap = p.gap || p.more && count != p.left
	p.more, p.left = more, count-keys
}

func (p *etcdPages) cutOff() bool { return p.more || p.gap }

func parseEtcd(v jsontext.Value) (e Entry) {
	var p etcdPair
	if err := json.Unmarshal(v, &p); err != nil {
		e.Err = jsonError(err)
		return e
	}
	if p.Key == nil {
		e.Err = errors.New(`missing field "key"`)
		return e
	}
	if e.Key, e.Err = jsonBase64("key", p.Key); e.Err != nil {
		return e
	}
	e.Value = []byte{}
	if p.Value != nil {
		if e.Value, e.Err = jsonBase64("value", p.Value); e.Err != nil {
			e.Err = fmt.Errorf("%s: %w", QuoteKey(e.Key), e.Err)
			return e
		}
	}
	if lease := string(p.Lease); lease != "" && lease != "0" && lease != `"0"` {
		e.LeftOut = append(e.LeftOut, "lease: the pair does not expire")
	}
	for _, name := range slices.Sorted(maps.Keys(p.Others)) {
		e.LeftOut = append(e.LeftOut, fmt.Sprintf("member %q", name))
	}
	return e
}
