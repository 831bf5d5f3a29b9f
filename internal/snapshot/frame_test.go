package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/chordkv/chord/node"
)

// wantCheapRefusal expects that a Reader refuses its input without allocating much memory.
func wantCheapRefusal(t *testing.T, name string, in io.Reader) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r, err := NewReader(in)
	for err == nil {
		_, err = r.Next()
	}
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, ErrInvalid) || used > 4<<20 {
		t.Fatalf("%s: got %v after allocating %d bytes", name, err, used)
	}
}

// No flipped bit at the start of a frame causes a large allocation, however much input follows.
func TestCorruptLengthTakesLittleMemory(t *testing.T) {
	file := encode(t, sample())
	for at := len(magic); at < len(file); at += headBytes + int(binary.BigEndian.Uint32(file[at+1:])) + sumBytes {
		for bit := range 8 * (headBytes + zstd.HeaderMaxSize) {
			corrupt := bytes.Clone(file)
			corrupt[at+bit/8] ^= 1 << (bit % 8)
			endless := io.MultiReader(bytes.NewReader(corrupt), rand.NewChaCha8([32]byte{}))
			wantCheapRefusal(t, fmt.Sprintf("bit %d of the frame at %d", bit, at), endless)
		}
	}
}

// A batch with a valid checksum cannot expand beyond the size that it states.
func TestBatchCannotExceedStatedSize(t *testing.T) {
	var unsized bytes.Buffer
	z, err := zstd.NewWriter(&unsized, zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	zeros := make([]byte, 16<<20)
	_, err = z.Write(zeros)
	if err := errors.Join(err, z.Close()); err != nil {
		t.Fatal(err)
	}
	for name, payload := range map[string][]byte{
		"no size":      unsized.Bytes(),
		"second frame": z.EncodeAll(zeros, z.EncodeAll(zeros[:64<<10], nil)),
	} {
		var file bytes.Buffer
		w, err := NewWriter(&file, sampleHeader)
		if err := errors.Join(err, w.frames.write(recordsFrame, payload), w.Close()); err != nil {
			t.Fatal(err)
		}
		wantCheapRefusal(t, name, &file)
	}
}

// The limits on a frame admit every batch of a Writer.
func TestIncompressibleBatches(t *testing.T) {
	for size := 1; size < 3<<20; size += 1 + size/2 {
		value := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
		_, got, err := decode(encode(t, sorted([]node.Record{{Key: []byte("k"), Value: value}})))
		if err != nil || !bytes.Equal(got[0].Value, value) {
			t.Errorf("a value of %d bytes was not read back: %v", size, err)
		}
	}
}
