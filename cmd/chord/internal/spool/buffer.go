package spool

import "io"

// maxBuffered is how many bytes a [Buffer] keeps in memory.
const maxBuffered = 1 << 20

// Buffer holds bytes in memory, and moves them to a temporary file when they become many. The zero value is empty.
type Buffer struct {
	file *File // nil until it is needed
	size int64 // of the bytes in the file, which precede those in memory
	tail []byte
}

// Write appends bytes.
func (b *Buffer) Write(p []byte) (int, error) {
	if b.tail = append(b.tail, p...); len(b.tail) < maxBuffered {
		return len(p), nil
	}
	if b.file == nil {
		f, err := NewFile()
		if err != nil {
			return 0, err
		}
		b.file = f
	}
	if _, err := b.file.WriteAt(b.tail, b.size); err != nil {
		return 0, err
	}
	b.size, b.tail = b.size+int64(len(b.tail)), b.tail[:0]
	return len(p), nil
}

// WriteTo writes all bytes to w.
func (b *Buffer) WriteTo(w io.Writer) (written int64, err error) {
	if b.size > 0 {
		if written, err = io.Copy(w, io.NewSectionReader(b.file, 0, b.size)); err != nil {
			return written, err
		}
	}
	n, err := w.Write(b.tail)
	return written + int64(n), err
}

// Reset empties the buffer. Later writes reuse its file.
func (b *Buffer) Reset() { b.size, b.tail = 0, b.tail[:0] }

// Close deletes the temporary file.
func (b *Buffer) Close() error {
	if b.file == nil {
		return nil
	}
	return b.file.Close()
}
