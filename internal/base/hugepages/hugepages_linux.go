package hugepages

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	smallPage    = 4 << 10
	hugePage     = 2 << 20
	pagesPerHuge = hugePage / smallPage
	entryBytes   = 8 // of a small page in /proc/self/pagemap
	// minResident is how many small pages of a huge page must be resident. It limits the added memory to about 3%.
	minResident = pagesPerHuge * 31 / 32

	interval = 2 * time.Second
	// slowInterval is the time between passes that also repeat earlier conversions, which the kernel may have undone.
	// After a failure to get a huge page, only such a pass tries again, because each attempt compacts the memory.
	slowInterval = 10 * time.Minute
	// rest is how many times longer the pause after a conversion is than the conversion. A conversion copies the
	// memory, and threads that use that memory have to wait meanwhile.
	rest = 20
)

// Maintain adjusts the huge pages whenever the resident memory has changed. It returns only if it has nothing to do on
// this machine, or if the user has set the Go runtime's GODEBUG=disablethp=1.
func Maintain() {
	c := newConverter()
	if c == nil {
		return
	}
	for seen, lastSlow := 0, time.Now(); ; time.Sleep(interval) {
		pages, slow := residentPages(), time.Since(lastSlow) > slowInterval
		if slow {
			lastSlow, c.failure = time.Now(), 0
		}
		if slow || max(pages-seen, seen-pages) >= pagesPerHuge {
			seen = pages
			maps, _ := os.ReadFile("/proc/self/maps") // after a failure, the memory stays as it is
			c.pass(anonymous(string(maps)), slow)
		}
	}
}

// converter moves memory into huge pages and back.
type converter struct {
	pagemap *os.File
	huge    map[uintptr]bool // the result of the last pass
	failure unix.Errno       // of the last conversion

	entries [pagesPerHuge * entryBytes]byte // the buffer for reading pagemap
}

// newConverter returns nil if huge pages are unwanted or unavailable.
func newConverter() *converter {
	mode, _ := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled") // empty without transparent huge pages
	if !wanted(string(mode)) || strings.Contains(os.Getenv("GODEBUG"), "disablethp=1") || !supported() {
		return nil
	}
	pagemap, err := os.Open("/proc/self/pagemap")
	if err != nil {
		return nil
	}
	return &converter{pagemap: pagemap}
}

// wanted reports whether a mode leaves huge pages to applications. MADV_COLLAPSE itself ignores the mode "never".
func wanted(mode string) bool { return strings.Contains(mode, "[madvise]") }

// supported reports whether the kernel has MADV_COLLAPSE, which came with Linux 6.1, and the usual page sizes.
func supported() bool { return os.Getpagesize() == smallPage && advise(0, 0, unix.MADV_COLLAPSE) == 0 }

// residentPages returns the resident memory of the process in small pages, or 0 after a failure.
func residentPages() (pages int) {
	statm, _ := os.ReadFile("/proc/self/statm")
	_, _ = fmt.Sscan(string(statm), new(int), &pages)
	return pages
}

// mapping is a range of addresses. It may be unmapped at any time, so only the kernel may access it.
type mapping struct{ start, end uintptr }

// anonymous returns the private, writable mappings without a file from the contents of /proc/self/maps.
func anonymous(maps string) (found []mapping) {
	for line := range strings.Lines(maps) {
		var m mapping
		var access, offset, device, inode string
		_, err := fmt.Sscanf(line, "%x-%x %s %s %s %s", &m.start, &m.end, &access, &offset, &device, &inode)
		if err == nil && access == "rw-p" && inode == "0" {
			found = append(found, m)
		}
	}
	return found
}

// pass adjusts all memory of the mappings. If repeat is set, it does not rely on earlier conversions.
func (c *converter) pass(mappings []mapping, repeat bool) {
	huge := make(map[uintptr]bool, len(c.huge))
	began := time.Now()
	for _, m := range mappings {
		for n := (m.start-1)/hugePage + 1; n < m.end/hugePage; n++ {
			for postponed.Load() {
				postponed.Store(false)
				time.Sleep(interval)
				began = time.Now()
			}
			huge[n*hugePage] = c.adjust(n*hugePage, repeat)
			if work := time.Since(began); work > time.Millisecond/10 {
				time.Sleep(min(rest*work, interval))
				began = time.Now()
			}
		}
	}
	c.huge = huge
}

// adjust converts the range of one huge page if necessary, and reports whether it may now use a huge page.
func (c *converter) adjust(at uintptr, repeat bool) (huge bool) {
	pages, last := c.resident(at)
	huge = c.huge[at]
	switch {
	case pages < minResident:
		if huge && pages > 0 {
			// The allocator has released part of the huge page, but the kernel would keep all of it until memory
			// runs out. Advice about one small page makes the kernel split it.
			_ = advise(last, smallPage, unix.MADV_COLD)
		}
		return false
	case huge && pages == pagesPerHuge && !repeat: // even a needless conversion interrupts other processors
		return true
	case c.failure == unix.ENOMEM, c.failure == unix.EBUSY: // the machine or the cgroup has no room
		return huge
	}
	c.failure = advise(at, hugePage, unix.MADV_COLLAPSE)
	return huge || c.failure == 0
}

// resident returns the number of resident small pages in the range of one huge page, and the address of the last. It
// avoids mincore(2), which systemd's usual filter of system calls forbids.
func (c *converter) resident(at uintptr) (n int, last uintptr) {
	const present, exclusive = 1 << 63, 1 << 56 // the kernel's page of zeros is not exclusive
	if _, err := c.pagemap.ReadAt(c.entries[:], int64(at/smallPage)*entryBytes); err != nil {
		return 0, 0
	}
	for entry := range slices.Chunk(c.entries[:], entryBytes) {
		if binary.NativeEndian.Uint64(entry)&(present|exclusive) == present|exclusive {
			n, last = n+1, at
		}
		at += smallPage
	}
	return n, last
}

func advise(at, bytes, advice uintptr) unix.Errno {
	_, _, errno := unix.Syscall(unix.SYS_MADVISE, at, bytes, advice)
	return errno
}
