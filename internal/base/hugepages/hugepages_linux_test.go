package hugepages

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/chordkv/chord/internal/testutil/raced"
)

func TestOnlyTheModeMadviseIsWanted(t *testing.T) {
	for mode, want := range map[string]bool{
		"always [madvise] never\n": true, "[always] madvise never\n": false, "always madvise [never]\n": false, "": false,
	} {
		if got := wanted(mode); got != want {
			t.Errorf("wanted(%q) = %v", mode, got)
		}
	}
}

func TestAnonymous(t *testing.T) {
	got := anonymous(`00400000-00800000 rw-p 00000000 fe:00 1234      /usr/bin/chordd
01000000-01400000 rw-p 00000000 00:00 0         [anon: Go: heap]
01400000-02000000 ---p 00000000 00:00 0
02000000-02400000 rw-s 00000000 00:01 0
7f000000-7f600000 rw-p 00000000 00:00 0
`)
	if want := []mapping{{0x1000000, 0x1400000}, {0x7f000000, 0x7f600000}}; !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

// A huge page is resident as a whole, which shows what a pass has converted.
func TestOnlyDenseMemoryIsConverted(t *testing.T) {
	c := newConverter()
	if c == nil {
		t.Skip("Maintain does nothing on this machine")
	}
	defer c.pagemap.Close()
	memory, err := unix.Mmap(-1, 0, 4*hugePage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(memory)
	start := uintptr(unsafe.Pointer(&memory[0]))
	skipped := -start % hugePage
	touched := []int{minResident, minResident - 1, 1}
	for i, pages := range touched {
		copy(memory[int(skipped)+i*hugePage:], bytes.Repeat([]byte{7}, pages*smallPage))
	}
	before := bytes.Clone(memory) // maps the kernel's page of zeros into the gaps

	all := []mapping{{start, start + 4*hugePage}}
	c.pass(all, false)
	if c.failure != 0 {
		t.Skipf("the kernel has provided no huge page: %v", c.failure)
	}
	for i, want := range []int{pagesPerHuge, touched[1], touched[2]} {
		if got, _ := c.resident(start + skipped + uintptr(i)*hugePage); got != want {
			t.Errorf("after %d pages were written, %d are resident; want %d", touched[i], got, want)
		}
	}
	if !bytes.Equal(memory, before) {
		t.Error("the contents have changed")
	}

	if err := unix.Madvise(memory[skipped:][:hugePage/2], unix.MADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
	splits := splitCounters(t)
	c.pass(all, false)
	if splitCounters(t) == splits {
		t.Error("the kernel has not tried to split a huge page that is half empty")
	}
}

// splitCounters returns the machine's numbers of successful and failed splits.
func splitCounters(t *testing.T) string {
	vmstat, err := os.ReadFile("/proc/vmstat")
	if err != nil {
		t.Skip(err)
	}
	return string(regexp.MustCompile(`(thp_split_page.*\n)+`).Find(vmstat))
}

func TestUserCanOptOut(t *testing.T) {
	t.Setenv("GODEBUG", "disablethp=1")
	if newConverter() != nil {
		t.Error("the setting is ignored")
	}
}

func TestPassWaitsWhilePostponed(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const copying = time.Minute
		began := time.Now()
		Postpone()
		go func() {
			for ; time.Since(began) <= copying; time.Sleep(interval / 4) {
				Postpone()
			}
		}()
		new(converter).pass([]mapping{{hugePage, 2 * hugePage}}, false) // without a pagemap, nothing is converted
		if took := time.Since(began); took < copying || took > copying+2*interval {
			t.Errorf("the pass ended after %v, want shortly after %v", took, copying)
		}
	})
}
