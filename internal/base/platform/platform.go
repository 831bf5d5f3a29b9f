package platform

import (
	"crypto/rand"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// ErrLocked means that another open file holds a conflicting lock. The caller must not use what the lock protects.
var ErrLocked = errors.New("the file is locked")

// LockMode says whether other open files may hold a lock at the same time.
type LockMode int

// The modes of [Lock].
const (
	Shared LockMode = iota
	Exclusive
)

// MaxMemory returns the bytes of memory that a program can plan to use, regardless of how much the machine has. A
// 32-bit program has 2 to 4 GiB of addresses, depending on the kernel, and loses some to its code and to fragmentation.
func MaxMemory() int64 {
	if strconv.IntSize == 32 {
		return 1536 << 20
	}
	return math.MaxInt64
}

// CreateTemp creates a file that only the current user can open. Its name is the prefix followed by random text.
func CreateTemp(dir, prefix string) (*os.File, error) {
	return OpenFile(filepath.Join(dir, prefix+rand.Text()), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
}

// systemFiles has the names of all systems, because a disk or a shared folder can be used by several.
var systemFiles = []string{
	"lost+found",
	".DS_Store", ".DocumentRevisions-V100", ".fseventsd", ".Spotlight-V100", ".TemporaryItems", ".Trashes",
	"$RECYCLE.BIN", "desktop.ini", "System Volume Information", "Thumbs.db",
}

// IsSystemFile reports whether an operating system creates a file or directory of this name by itself, at the root of a
// volume or in a folder that the user has viewed. A directory with only such entries counts as empty. The caller should
// leave them alone, and often has no permission to change them.
func IsSystemFile(name string) bool {
	return slices.ContainsFunc(systemFiles, func(s string) bool { return strings.EqualFold(s, name) })
}

// IsPortUnavailable reports whether listening failed for a reason that another port can avoid: the port is in use, or
// this process may not use it. On Windows, any port can be forbidden, because Hyper-V reserves ranges at each boot.
func IsPortUnavailable(err error) bool { return errors.Is(err, EADDRINUSE) || errors.Is(err, EACCES) }
