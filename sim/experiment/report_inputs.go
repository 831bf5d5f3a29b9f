package experiment

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"slices"
)

// inputJSON identifies the contents of a file that results depend on.
type inputJSON struct {
	File   string `json:"file"`
	SHA256 string `json:"sha256"` // empty if the file cannot be read, which the run then reports
}

// AddInputs records hashes of files that the results depend on. Results are not reused or merged once such a file has
// changed.
func (m *Meta) AddInputs(files ...string) {
	for _, file := range files {
		if slices.ContainsFunc(m.inputs, func(in inputJSON) bool { return in.File == file }) {
			continue
		}
		in := inputJSON{File: file}
		if f, err := os.Open(file); err == nil {
			hash := sha256.New()
			if _, err := io.Copy(hash, io.LimitReader(f, 256<<20)); err == nil { // package sim refuses larger files
				in.SHA256 = fmt.Sprintf("%x", hash.Sum(nil))
			}
			f.Close()
		}
		m.inputs = append(m.inputs, in)
	}
}

// changedInput returns an input file of q that p has not read with the same contents, or "".
func (p paramsJSON) changedInput(q paramsJSON) string {
	for _, in := range q.Inputs {
		if !slices.Contains(p.Inputs, in) {
			return in.File
		}
	}
	return ""
}
