package host

import (
	"os"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// sentSegments returns the number of data segments that each TCP socket of this process has sent, by the socket's
// inode. On loopback, that is one segment for each small write, whichever system call has made it.
func sentSegments(t *testing.T) map[uint64]uint32 {
	files, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	sent := make(map[uint64]uint32)
	for _, file := range files {
		fd, err := strconv.Atoi(file.Name())
		if err != nil {
			t.Fatal(err)
		}
		var stat unix.Stat_t
		statErr := unix.Fstat(fd, &stat)
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if statErr == nil && err == nil {
			sent[stat.Ino] = info.Data_segs_out - info.Total_retrans
		}
	}
	return sent
}
