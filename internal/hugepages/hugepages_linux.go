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
	// minResident is how many small pages of a huge page must be resident. It limits the added memory to about 3%.
	minResident = pagesPerHuge * 31 / 32

	interval = 2 * time.Second
	// shortagePause follows a failure to get a huge page, because each attempt makes the kernel compact its memory.
	shortagePause = 10 * time.Minute
	// rest is how many times longer the pause after a conversion is than the conversion. A conversion copies the
	// memory, and threads that use that memory have to wait meanwhile.
	rest = 20
)

// Maintain converts memory whenever the process has touched new pages. It returns only if it has nothing to do on this
// machine.
func Maintain() {
	mode, _ := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled") // empty without transparent huge pages
	if !wanted(string(mode)) || !supported() {
		return
	}
	pagemap, err := os.Open("/proc/self/pagemap")
	if err != nil {
		return
	}
	for seen := int64(0); ; time.Sleep(interval) {
		faults := pageFaults()
		if faults-seen < pagesPerHuge {
			continue
		}
		seen = faults
		maps, _ := os.ReadFile("/proc/self/maps") // after a failure, the memory stays as it is
		for _, m := range anonymous(string(maps)) {
			if errno := m.convert(pagemap); errno == unix.ENOMEM {
				time.Sleep(shortagePause)
				break
			}
		}
	}
}

// wanted reports whether a mode leaves huge pages to applications. MADV_COLLAPSE itself ignores the mode "never".
func wanted(mode string) bool { return strings.Contains(mode, "[madvise]") }

// supported reports whether the kernel has MADV_COLLAPSE, which came with Linux 6.1, and the usual page sizes.
func supported() bool { return os.Getpagesize() == smallPage && collapse(0, 0) == 0 }

func pageFaults() int64 {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return int64(usage.Minflt)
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

// convert moves the dense parts of a mapping into huge pages. It stops if the kernel has none. It returns ENOMEM in
// that case, and EAGAIN if some memory was busy.
func (m mapping) convert(pagemap *os.File) (result unix.Errno) {
	var work time.Duration
	for at := (m.start + hugePage - 1) &^ (hugePage - 1); at >= m.start && at < m.end&^(hugePage-1); at += hugePage {
		began := time.Now()
		var errno unix.Errno
		if resident(pagemap, at) >= minResident {
			errno = collapse(at, hugePage) // cheap if the memory is a huge page already
		}
		work += time.Since(began)
		if work > time.Millisecond/10 {
			time.Sleep(rest * work)
			work = 0
		}
		switch errno {
		case unix.ENOMEM, unix.EBUSY: // the latter is the limit of the cgroup
			return unix.ENOMEM
		case unix.EAGAIN:
			result = errno
		}
	}
	return result
}

// resident returns the number of resident small pages in the range of one huge page. It avoids mincore(2), which
// systemd's usual filter of system calls forbids.
func resident(pagemap *os.File, at uintptr) (n int) {
	const entryBytes, present, exclusive = 8, 1 << 63, 1 << 56 // the kernel's page of zeros is not exclusive
	var entries [pagesPerHuge * entryBytes]byte
	if _, err := pagemap.ReadAt(entries[:], int64(at/smallPage)*entryBytes); err != nil {
		return 0
	}
	for entry := range slices.Chunk(entries[:], entryBytes) {
		if binary.NativeEndian.Uint64(entry)&(present|exclusive) == present|exclusive {
			n++
		}
	}
	return n
}

func collapse(at, bytes uintptr) unix.Errno {
	_, _, errno := unix.Syscall(unix.SYS_MADVISE, at, bytes, unix.MADV_COLLAPSE)
	return errno
}
