package replay

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/chordkv/chord/sim"
)

//go:embed web
var web embed.FS

// Page returns the HTML file that plays the run. Call it once sim.Run has returned the result, which may be partial.
func (r *Recorder) Page(res *sim.Result) []byte {
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	if err := errors.Join(json.NewEncoder(z).Encode(r.encode(res)), z.Close()); err != nil {
		panic(err) // strings and integers, written to memory
	}
	// Text from the scenario appears only in the recording, so nothing here needs escaping.
	style, script := source("style.css"), source("model.js", "canvas.js", "panels.js", "player.js")
	return []byte(strings.NewReplacer(
		"{{policy}}", fmt.Sprintf("default-src 'none'; style-src '%s'; script-src '%s'", hash(style), hash(script)),
		"{{style}}", style,
		"{{script}}", script,
		"{{recording}}", base64.StdEncoding.EncodeToString(packed.Bytes()),
	).Replace(source("page.html")))
}

// source concatenates files of the web directory. It normalizes line endings as a browser does before hashing.
func source(names ...string) string {
	var all []byte
	for _, name := range names {
		text, err := web.ReadFile("web/" + name)
		if err != nil {
			panic(err) // embedded
		}
		all = append(all, text...)
	}
	return strings.ReplaceAll(string(all), "\r\n", "\n")
}

// hash returns the Content-Security-Policy source that allows an inline element with the given text.
func hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
}
