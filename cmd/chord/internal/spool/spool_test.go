package spool

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"testing"
)

func TestElementsComeBackInOrder(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	s, err := NewElements()
	if err != nil {
		t.Fatal(err)
	}
	var added [][][]byte
	for _, n := range rand.New(rand.NewPCG(1, 0)).Perm(3000) {
		element := [][]byte{bytes.Repeat([]byte("v"), n%200), fmt.Append(nil, n)}
		added = append(added, element)
		s.Add(element)
	}
	var got [][][]byte
	collect := func(element [][]byte) error {
		got = append(got, element)
		return nil
	}
	if err := s.Each(nil, collect); err != nil || !reflect.DeepEqual(got, added) {
		t.Errorf("unsorted: %d elements, %v", len(got), err)
	}
	slices.SortFunc(added, func(a, b [][]byte) int { return bytes.Compare(a[1], b[1]) })
	for _, size := range []int{runBytes, 20 << 10} {
		got = nil
		if err := s.sorted(func(e [][]byte) []byte { return e[1] }, size, collect); err != nil || !reflect.DeepEqual(got, added) {
			t.Errorf("runs of %d bytes: %d elements, %v", size, len(got), err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("files left behind: %v", left)
	}
}
