package spool

import (
	"bufio"
	"encoding/binary"
	"io"
)

// Elements is a sequence of elements in a temporary file. An element is a short list of byte strings.
type Elements struct {
	file *File
	out  *bufio.Writer
	size int64
	head []byte // scratch space
}

// bufferBytes is the size of each read and write buffer.
const bufferBytes = 64 << 10

// NewElements returns an empty sequence.
func NewElements() (*Elements, error) {
	f, err := NewFile()
	if err != nil {
		return nil, err
	}
	return &Elements{file: f, out: bufio.NewWriterSize(f, bufferBytes)}, nil
}

// Close deletes the sequence.
func (s *Elements) Close() error { return s.file.Close() }

// Add appends an element. A write error is reported by the next call of Each.
func (s *Elements) Add(element [][]byte) {
	s.head = binary.AppendUvarint(s.head[:0], uint64(len(element)))
	for _, item := range element {
		s.head = binary.AppendUvarint(s.head, uint64(len(item)))
	}
	s.write(s.head)
	for _, item := range element {
		s.write(item)
	}
}

func (s *Elements) write(b []byte) {
	n, _ := s.out.Write(b) // the Writer keeps its first error
	s.size += int64(n)
}

// Size returns the offset of the next element.
func (s *Elements) Size() int64 { return s.size }

// At returns the element at an offset that Size has returned before that element was added.
func (s *Elements) At(offset int64) ([][]byte, error) {
	if err := s.out.Flush(); err != nil {
		return nil, err
	}
	return read(s.section(offset, s.size))
}

// Each calls visit for every element, sorted by the keys that order returns, or in the order in which they were added
// if order is nil. Visit may keep the element.
func (s *Elements) Each(order func(element [][]byte) []byte, visit func(element [][]byte) error) error {
	if err := s.out.Flush(); err != nil {
		return err
	}
	if order != nil {
		return s.sorted(order, runBytes, visit)
	}
	for in := s.section(0, s.size); ; {
		element, err := read(in)
		if element == nil {
			return err
		}
		if err := visit(element); err != nil {
			return err
		}
	}
}

func (s *Elements) section(from, to int64) *bufio.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(s.file, from, to-from), bufferBytes)
}

// read returns the next element. It returns nil after the last one, or with an error.
func read(in *bufio.Reader) ([][]byte, error) {
	n, err := binary.ReadUvarint(in)
	if err == io.EOF {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	element := make([][]byte, n)
	for i := range element {
		size, err := binary.ReadUvarint(in)
		if err != nil {
			return nil, err
		}
		element[i] = make([]byte, size)
	}
	for _, item := range element {
		if _, err := io.ReadFull(in, item); err != nil {
			return nil, err
		}
	}
	return element, nil
}
