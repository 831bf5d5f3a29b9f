package web

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"strings"
)

// Files are what browsers load: index.html is the page.
//
//go:embed index.html style.css *.js lib/*.mjs lib/*.LICENSE
var Files embed.FS

// Policy is the Content-Security-Policy that the page works under: nothing from elsewhere, and nothing in the page runs
// but these files.
var Policy = strings.Join([]string{
	"default-src 'none'",
	"script-src 'self' '" + importMap() + "'",
	"style-src 'self'",
	"img-src 'self' data:",
	"connect-src 'self'",
	"base-uri 'none'",
	"form-action 'none'",
	"frame-ancestors 'none'",
	"require-trusted-types-for 'script'",
}, "; ")

// importMap returns the hash of the only script inside of the page. Browsers load no import map from a file.
func importMap() string {
	page, err := Files.ReadFile("index.html")
	if err != nil {
		panic(err) // it is embedded
	}
	_, script, _ := bytes.Cut(page, []byte(`<script type="importmap">`))
	script, _, found := bytes.Cut(script, []byte("</script>"))
	if !found {
		panic("index.html has no import map")
	}
	sum := sha256.Sum256(script)
	return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
}
