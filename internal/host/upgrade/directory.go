package upgrade

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/chordkv/chord/internal/dataformat"
)

// Directory is the part of a data directory's chord.json that describes its format.
type Directory struct {
	Format int             `json:"format"`
	Step   dataformat.Step `json:"format_step"`
}

// ReadDirectory ignores errors, because package store reads the same file and explains what is wrong with it.
func ReadDirectory(path string) (d Directory) {
	text, _ := os.ReadFile(filepath.Join(path, "chord.json"))
	_ = json.Unmarshal(text, &d)
	return d
}
