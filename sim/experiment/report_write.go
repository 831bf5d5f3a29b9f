package experiment

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/chordkv/chord/internal/input/outfile"
)

// Write saves the report r in the directory. The report may be nil. Write creates report.html, params.json, and
// schema.json, which documents every column. It writes every table, series and figure as CSV and JSONL, and every
// figure as PNG and SVG too. Any extra files that the caller passes are written to the directory too.
//
// Pass false as the second argument if the run was interrupted. Write then marks the report as unfinished, and keeps
// the saved results of individual simulations (see [Points]) so that the run can resume.
func (d *Dir) Write(r *Report, complete bool, extra ...File) error {
	if r == nil {
		r = &Report{}
	}
	files, err := d.render(r, complete)
	if err != nil {
		return err
	}
	files = append(files, extra...)
	names := make(map[string]bool, len(files))
	var list []string
	for _, f := range files {
		if names[f.Name] || f.Name == paramsFile {
			return fmt.Errorf("report: two files are named %s", f.Name)
		}
		names[f.Name] = true
		list = append(list, f.Name)
	}
	for _, f := range d.streamed {
		list = append(list, f.name+".csv")
	}
	if err := d.clearStale(list); err != nil {
		return err
	}
	for _, f := range files {
		if err := outfile.WriteFile(filepath.Join(d.Path, f.Name), f.Data); err != nil {
			return err
		}
	}
	d.files, d.Shortfall = list, r.Shortfall()
	if err := d.mark(complete); err != nil || !complete {
		return err
	}
	return d.clearPoints()
}

// File is an extra file for a result directory.
type File struct {
	Name string
	Data []byte
}

// mark writes params.json.
func (d *Dir) mark(complete bool) error {
	p := d.meta.json()
	p.Complete, p.Shortfall = complete, d.Shortfall
	if d.files != nil {
		p.Files = d.files
	}
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	if err := enc.Encode(p); err != nil {
		return err
	}
	d.Complete = complete
	return outfile.WriteFile(filepath.Join(d.Path, paramsFile), b.Bytes())
}

// render makes all files of a report in memory.
func (d *Dir) render(r *Report, complete bool) ([]File, error) {
	var files []File
	data := dataOf(r)
	for _, f := range data {
		files = append(files, File{f.name + ".csv", f.csv()}, File{f.name + ".jsonl", f.jsonl()})
	}
	picture := newPicture()
	for _, f := range r.Figures {
		svg, err := f.svg(f.Title, figureWidth)
		if err != nil {
			return nil, err
		}
		png, err := f.png(picture)
		if err != nil {
			return nil, err
		}
		files = append(files, File{f.file() + ".png", png}, File{f.file() + ".svg", []byte(svg)})
	}
	if len(data) > 0 {
		schema, err := json.MarshalIndent(schemaOf(slices.Concat(data, d.streamed, r.described)), "", "  ")
		if err != nil {
			return nil, err
		}
		files = append(files, File{schemaFile, append(schema, '\n')})
	}
	html, err := pageOf(d.meta, r, complete, data)
	if err != nil {
		return nil, err
	}
	return append(files, File{"report.html", html}), nil
}
