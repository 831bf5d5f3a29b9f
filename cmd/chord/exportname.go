package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/shell"
)

// extensionWord matches the extensions in a lower-case file name, such as .rdb and .gz in dump.rdb-20261229.gz.
var extensionWord = regexp.MustCompile(`\.[a-z][a-z0-9]*`)

// compressors has the program that writes each kind of compressed file.
var compressors = map[string]string{".gz": "gzip", ".zst": "zstd", ".xz": "xz", ".bz2": "bzip2", ".zip": "zip"}

// exportFormatOf returns the format that a file's name asks for. The last known extension decides, because backup jobs
// often append a date.
func exportFormatOf(path string) (format.Name, error) {
	name, compressor := format.JSON, ""
	for _, ext := range extensionWord.FindAllString(strings.ToLower(filepath.Base(path)), -1) {
		switch ext {
		case ".json", ".jsonl", ".ndjson":
			name, compressor = format.JSON, ""
		case ".tsv":
			name, compressor = format.TSV, ""
		case ".rdb":
			name, compressor = format.RDB, ""
		default:
			if program, ok := compressors[ext]; ok {
				compressor = program
			}
		}
	}
	if compressor != "" {
		return "", cli.Usagef("export: cannot write %s, because this command does not compress its output", path).
			WithHint("Use a pipe instead%s: chord export --format %s | %s > %s", shell.Local().PipeWarning(), name, compressor, shell.Quote(path))
	}
	if ext := filepath.Ext(path); slices.Contains([]string{".csv", ".xls", ".xlsx", ".ods"}, strings.ToLower(ext)) {
		return "", cli.Usagef("export: cannot write %s, because only the json, tsv and rdb formats are supported", path).
			WithHint("Spreadsheets can open tsv: chord export %s.tsv", strings.TrimSuffix(path, ext))
	}
	return name, nil
}
