package host

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/procfs"
)

func TestMemoryHigh(t *testing.T) {
	top := t.TempDir()
	for group, limit := range map[string]string{
		"small.slice": "1000", "small.slice/open": "max", "small.slice/large": "5000", "small.slice/tiny": "10", "free": "max",
	} {
		if err := os.MkdirAll(filepath.Join(top, group), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(top, group, "memory.high"), limit+"\n")
	}
	whole := procfs.MountInfo{FSType: "cgroup2", Root: "/", MountPoint: top}
	subtree := procfs.MountInfo{FSType: "cgroup2", Root: "/docker/1", MountPoint: filepath.Join(top, "small.slice/large")}
	for _, tt := range []struct {
		name, cgroups string
		mount         procfs.MountInfo
		want          uint64
	}{
		{"own limit", "0::/small.slice/tiny\n", whole, 10},
		{"inherited limit", "0::/small.slice/open\n", whole, 1000},
		{"lower limit of the parent", "0::/small.slice/large\n", whole, 1000},
		{"no limit", "0::/free\n", whole, math.MaxInt64},
		{"container", "0::/docker/1\n", subtree, 5000},
		{"mount of another cgroup", "0::/docker/2\n", subtree, math.MaxInt64},
		{"cgroup v1", "4:memory:/small.slice\n", whole, math.MaxInt64},
		{"other file system", "0::/small.slice\n", procfs.MountInfo{FSType: "ext4", Root: "/", MountPoint: top}, math.MaxInt64},
	} {
		if got := memoryHigh(tt.cgroups, []*procfs.MountInfo{&tt.mount}); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}
