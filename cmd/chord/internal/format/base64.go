package format

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/ring"
)

// This file is about the base64 in which etcd and Consul write keys and values, and that other tools pass on.

// decodes reports whether texts are base64, and most of them stand for text.
func decodes(texts [][]byte) bool {
	readable := 0
	for _, text := range texts {
		plain, err := base64.StdEncoding.Strict().DecodeString(string(text))
		if err != nil {
			return false
		}
		if utf8.Valid(plain) && bytes.IndexFunc(plain, unicode.IsControl) < 0 {
			readable++
		}
	}
	return 2*readable > len(texts)
}

// looksEncoded reports whether texts are base64 where others were to be expected. A short word may be so by chance.
func looksEncoded(texts [][]byte) bool {
	padded := slices.ContainsFunc(texts, func(text []byte) bool { return bytes.HasSuffix(text, []byte("=")) })
	return decodes(texts) && (padded || len(bytes.Join(texts, nil)) >= 24)
}

// checkEncoded refuses a file whose format was guessed if its keys are still base64. Those of a ring may be so, too:
// "chord export" writes them in the order of the ring.
func checkEncoded(f *inputFormat, head []byte) error {
	if end := bytes.LastIndexByte(head, '\n'); end > 0 {
		head = head[:end+1] // the last line may not be whole
	}
	in := bufio.NewReaderSize(bytes.NewReader(head), headBytes)
	_, _ = in.Peek(1) // which fills it
	var keys [][]byte
	o := readOptions{maxBytes: headBytes, collection: headBytes, warn: func(string) {}}
	_ = f.read(in, o, func(e Entry) error {
		if e.Err == nil && !e.Skip {
			keys = append(keys, e.Key)
		}
		return nil
	})
	if !looksEncoded(keys) || looksExported(keys) {
		return nil
	}
	plain, _ := base64.StdEncoding.DecodeString(string(keys[0]))
	hint := "Decode them first (in jq: @base64d)."
	if f.name == JSON {
		hint = "Use --format etcd to decode keys and values."
	}
	return cli.Usagef("the keys appear to be base64-encoded: %s decodes to %s", keys[0], QuoteKey(plain)).
		WithHint("%s To import them unchanged, use --format %s.", hint, f.name)
}

// warnEncoded says that values are taken as they are where the keys of the file tell no more.
func warnEncoded(in *bufio.Reader, o readOptions) {
	head, _ := in.Peek(in.Buffered())
	if o.guessed && looksEncoded(membersOf(head, "value")) && !looksExported(membersOf(head, "key")) {
		o.warn("The values appear to be base64-encoded, and are stored unchanged. To decode them first, use jq: .value |= @base64d")
	}
}

// looksExported reports whether there are enough keys to tell by their order that they come from a ring.
func looksExported(keys [][]byte) bool { return len(keys) > 7 && inRingOrder(keys) }

// inRingOrder reports whether keys come as "chord export" writes them, from a ring of either kind.
func inRingOrder(keys [][]byte) bool {
	inOrder := func(rule ring.Placement) bool {
		return slices.IsSortedFunc(keys, func(a, b []byte) int { return rule.Of(a).Compare(rule.Of(b)) })
	}
	return inOrder(ring.BySlot) || inOrder(ring.BySHA256)
}
