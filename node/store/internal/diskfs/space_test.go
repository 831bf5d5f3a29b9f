package diskfs

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A ballast file that stays in the page cache is written in one burst later, which stalls the disk under load.
func TestBallastIsSyncedAtOnce(t *testing.T) {
	disk := vfs.NewCrashableMem()
	s := &Space{fs: disk, ballast: 1 << 20}
	must(0, s.createBallast())
	must(0, must(disk.OpenDir("")).Sync())
	if got := must(disk.CrashClone(vfs.CrashCloneCfg{}).Stat(BallastName)).Size(); got != int64(s.ballast) {
		t.Errorf("%d of %d bytes are on the disk", got, s.ballast)
	}
}
