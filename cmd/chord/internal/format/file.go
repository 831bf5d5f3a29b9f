package format

import (
	"errors"
	"io"
	"os"

	"github.com/zeebo/xxh3"
)

// File is a fixed extent of a regular file, or of the parts of an append-only file. An import reads its input several
// times, and each pass relies on what the earlier ones have found. A File therefore ends where its parts ended when
// they were opened, and a read fails if it would return other bytes than an earlier read.
type File struct {
	parts []part
	size  int64
	at    int64

	block      []byte // the block that starts at blockStart
	blockStart int64
	sums       map[int64]uint64 // of the blocks that have been read, by their start

	manifest     string // the path; empty unless the File is a multi-part append-only file
	manifestText []byte
}

// part is one file of a File.
type part struct {
	*os.File
	start, size int64
}

const blockBytes = 1 << 20

var errChanged = errors.New("the file was overwritten or truncated while it was being read")

// NewFile returns the current extent of a regular file. The File takes over closing f, also after an error.
func NewFile(f *os.File) (*File, error) {
	file := &File{}
	if err := file.add(f); err != nil {
		return nil, err
	}
	return file, nil
}

// add appends a part. It closes the part if it fails.
func (f *File) add(file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return errors.Join(err, file.Close())
	}
	f.parts = append(f.parts, part{file, f.size, info.Size()})
	f.size += info.Size()
	return nil
}

// MultiPart reports whether the File is a whole append-only file that a manifest describes.
func (f *File) MultiPart() bool { return f.manifest != "" }

// Read implements io.Reader.
func (f *File) Read(p []byte) (int, error) {
	if f.at >= f.size {
		return 0, io.EOF
	}
	start := f.at - f.at%blockBytes
	if len(f.block) == 0 || f.blockStart != start {
		if err := f.load(start); err != nil {
			f.block = f.block[:0]
			return 0, err
		}
	}
	n := copy(p, f.block[f.at-start:])
	f.at += int64(n)
	return n, nil
}

// load reads a block, and compares it with what it held before.
func (f *File) load(start int64) error {
	if f.sums == nil {
		f.block, f.sums = make([]byte, min(blockBytes, f.size)), make(map[int64]uint64)
	}
	end := min(start+blockBytes, f.size)
	f.block, f.blockStart = f.block[:end-start], start
	for _, p := range f.parts {
		from, to := max(start, p.start), min(end, p.start+p.size)
		if from >= to {
			continue
		}
		if _, err := p.ReadAt(f.block[from-start:to-start], from-p.start); errors.Is(err, io.EOF) {
			return errChanged
		} else if err != nil {
			return err
		}
	}
	sum := xxh3.Hash(f.block)
	if earlier, ok := f.sums[start]; ok && earlier != sum {
		return errChanged
	}
	f.sums[start] = sum
	return nil
}

// Seek implements io.Seeker.
func (f *File) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += f.at
	case io.SeekEnd:
		offset += f.size
	}
	if offset < 0 {
		return f.at, os.ErrInvalid
	}
	f.at = offset
	return offset, nil
}

// inLastPart reports whether the last part contains the byte that precedes the read position by unread bytes.
func (f *File) inLastPart(unread int) bool {
	return len(f.parts) < 2 || f.at-int64(unread) >= f.parts[len(f.parts)-1].start
}

// Grown reports whether data has been added since the File was opened. When Redis rewrites an append-only file, it
// continues in a new part, and changes the manifest.
func (f *File) Grown() bool {
	for _, p := range f.parts {
		if info, err := p.Stat(); err == nil && info.Size() > p.size {
			return true
		}
	}
	if !f.MultiPart() {
		return false
	}
	text, err := os.ReadFile(f.manifest)
	return err == nil && string(text) != string(f.manifestText)
}

// EndsInLine reports whether the last byte of the extent is not a line break.
func (f *File) EndsInLine() bool {
	if f.size == 0 {
		return false
	}
	p, last := f.parts[len(f.parts)-1], []byte{0}
	_, err := p.ReadAt(last, p.size-1)
	return err != nil || last[0] != '\n' && last[0] != '\r'
}

// Close implements io.Closer.
func (f *File) Close() error {
	var all error
	for _, p := range f.parts {
		all = errors.Join(all, p.Close())
	}
	return all
}
