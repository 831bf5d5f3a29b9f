package store

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node/kv"
)

// space monitors the free space on a store's file system, and decides when to reject writes. The store becomes full
// when the free space falls below the reserve, or when a file operation fails for lack of space. To avoid flapping, it
// stays full until the free space is 25% above the reserve. If the disk had run out of space, the ballast file must
// also have been re-created.
type space struct {
	fs      vfs.FS
	dir     string
	reserve uint64
	ballast uint64
	log     zerolog.Logger
	start   time.Time

	free    atomic.Uint64 // free bytes at the last refresh
	looked  atomic.Int64  // time of the last refresh, in nanoseconds since start
	written atomic.Int64  // bytes passed to admit since the last refresh
	full    atomic.Bool
	opening atomic.Bool
	closing atomic.Bool

	noTables atomic.Int64 // no new table is created before this time, in nanoseconds since start

	garbage atomic.Bool   // the tables may contain deleted or overwritten records
	reclaim chan struct{} // wakes reclaimAlways

	mu        sync.Mutex
	held      uint64 // current size of the ballast file
	exhausted bool   // the disk has run out of space since writes were last accepted
}

const (
	ballastName = "ballast"
	// unknownSpace stands for the free space of a file system that cannot report it, such as one in memory.
	unknownSpace uint64 = math.MaxUint64
	// refreshEvery is the maximum age of the cached free space. It limits how much space another program can consume
	// before the store notices.
	refreshEvery = 100 * time.Millisecond
	// spacePollInterval is the time between retries of an operation that failed for lack of space.
	spacePollInterval = 20 * time.Millisecond
	// tableDelay is how long the creation of tables is delayed after writing a table has failed. Without the delay,
	// Pebble would retry in a tight loop.
	tableDelay = time.Second
)

func newSpace(fs vfs.FS, dir string, opts PebbleOptions) *space {
	s := &space{
		fs: fs, dir: dir, reserve: uint64(opts.ReserveBytes), ballast: uint64(opts.BallastBytes),
		log: opts.Log, start: time.Now(), reclaim: make(chan struct{}, 1),
	}
	s.opening.Store(true)
	if info, err := fs.Stat(s.ballastPath()); err == nil {
		s.held = uint64(info.Size())
	}
	return s
}

func (s *space) ballastPath() string { return s.fs.PathJoin(s.dir, ballastName) }

// opened is called once the database is open, and adjusts the ballast file to its configured size. While the database
// is opening, any operation may use the ballast's space, and no operation waits for space.
func (s *space) opened() error {
	s.opening.Store(false)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held > s.ballast {
		if err := s.deleteBallast(); err != nil {
			return fmt.Errorf("cannot shrink the ballast file, which reserves disk space for emergencies: %w", err)
		}
	}
	s.refresh()
	if s.held < s.ballast {
		s.log.Warn().Uint64("free", s.free.Load()).Uint64("reserve", s.reserve).Uint64("ballast", s.ballast).
			Msg("there is too little disk space to create the ballast file, which reserves space for emergencies; the file will be created once there is enough")
	}
	return nil
}

// close makes operations fail instead of waiting for space.
func (s *space) close() { s.closing.Store(true) }

// admit accounts for a write of n bytes. If the store is full, it returns an error that wraps kv.ErrStoreFull.
func (s *space) admit(n int) error {
	written := s.written.Add(int64(n))
	if written >= int64(s.reserve/8) || s.stale() {
		s.tryRefresh()
	}
	if !s.full.Load() {
		return nil
	}
	return fmt.Errorf("%w: %s has %d MiB free, but writes need %d MiB",
		kv.ErrStoreFull, s.dir, s.free.Load()>>20, max(s.resume()>>20, 1))
}

// admitMove is like admit, but for records that are already committed and that an election or a read copies to this
// replica. Those records may use three quarters of the reserve.
func (s *space) admitMove(n int) error {
	err := s.admit(n)
	if err == nil {
		return nil
	}
	inLastQuarter := s.free.Load() < s.reserve/4+uint64(s.written.Load())
	if inLastQuarter {
		return err
	}
	if dropErr := s.admitDrop(); dropErr != nil {
		return err
	}
	return nil
}

// admitDrop is like admit, but for changes such as deletes, which need only space in the log and free more than they
// use. The ballast guarantees that space, so admitDrop fails only after the disk has run out of space.
func (s *space) admitDrop() error {
	err := s.admit(0)
	if err == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exhausted && s.free.Load() < s.reserve/8+uint64(s.written.Load()) {
		return err
	}
	return nil
}

// noteGarbage records that a record was deleted or overwritten, and so occupies space that can be reclaimed.
func (s *space) noteGarbage() {
	if !s.garbage.Load() { // usually already set; skipping the store avoids cache-line contention
		s.garbage.Store(true)
	}
	if s.full.Load() {
		s.askReclaim()
	}
}

func (s *space) askReclaim() {
	select {
	case s.reclaim <- struct{}{}:
	default: // a request is already pending
	}
}

// low reports whether a backlog of compactions could use up the free space.
func (s *space) low() bool { return s.free.Load()/4 < s.reserve }

// nearlyFull reports whether the store accepts writes, but has less than twice its reserve free.
func (s *space) nearlyFull() bool { return !s.full.Load() && s.free.Load()/2 < s.reserve }

// stillFull refreshes the free space, and reports whether the store still rejects writes.
func (s *space) stillFull() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh()
	return s.full.Load()
}

// freeBytes returns the free space, which is about refreshEvery old at most. It returns 0 if the file system cannot
// report its free space.
func (s *space) freeBytes() int64 {
	if s.stale() {
		s.tryRefresh()
	}
	if free := s.free.Load(); free != unknownSpace {
		return int64(min(free, math.MaxInt64))
	}
	return 0
}

// hasFree reports whether the given number of bytes is free, or the free space is unknown.
func (s *space) hasFree(bytes int64) bool {
	return s.freeBytes() >= bytes || s.free.Load() == unknownSpace
}

func (s *space) heldBytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(s.held)
}

func (s *space) stale() bool {
	return time.Since(s.start)-time.Duration(s.looked.Load()) >= refreshEvery
}

// tryRefresh calls refresh, unless another goroutine holds the lock.
func (s *space) tryRefresh() {
	if s.mu.TryLock() {
		defer s.mu.Unlock()
		s.refresh()
	}
}

// resume returns the free space at which a full store accepts writes again.
func (s *space) resume() uint64 { return s.reserve + s.reserve/4 }

// refresh reads the free space from the file system, re-creates the ballast file if there is enough space, and updates
// whether the store is full. The caller holds s.mu.
func (s *space) refresh() {
	s.looked.Store(int64(time.Since(s.start)))
	s.written.Store(0)
	usage, err := s.fs.GetDiskUsage(s.dir)
	switch {
	case errors.Is(err, vfs.ErrUnsupported):
		usage.AvailBytes = unknownSpace
	case err != nil:
		s.log.Warn().Err(err).Str("dir", s.dir).Msg("cannot determine the free disk space")
		return
	}
	free := usage.AvailBytes
	if missing := s.ballast - min(s.held, s.ballast); missing > 0 && free >= s.resume()+s.ballast {
		if err := s.createBallast(); err != nil {
			s.log.Warn().Err(err).Msg("cannot create the ballast file, which reserves disk space for emergencies")
			return
		}
		if free != unknownSpace {
			free -= missing
		}
	}
	s.free.Store(free)
	switch full := s.full.Load(); {
	case !full && free < s.reserve:
		s.setFull("free disk space is below the reserve; rejecting writes")
	case full && free >= s.resume() && (!s.exhausted || s.held == s.ballast):
		s.exhausted = false
		s.full.Store(false)
		s.log.Info().Str("dir", s.dir).Uint64("free", free).Msg("disk space is available again; accepting writes")
	}
}

func (s *space) setFull(why string) {
	wasFull := s.full.Swap(true)
	if !wasFull {
		s.log.Error().Str("dir", s.dir).Uint64("free", s.free.Load()).Uint64("reserve", s.reserve).Msg(why)
		if s.garbage.Load() {
			s.askReclaim()
		}
	}
}

// ranOut handles an operation that failed for lack of space. It marks the store as full and deletes the ballast file.
// It reports whether that has freed any space.
func (s *space) ranOut() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free.Store(0)
	s.exhausted = true
	s.setFull("the disk is full; rejecting writes")
	if s.held == 0 {
		return false
	}
	if err := s.deleteBallast(); err != nil {
		s.log.Error().Err(err).Msg("cannot delete the ballast file to free its reserved disk space")
		return false
	}
	s.log.Warn().Uint64("bytes", s.ballast).Msg("deleted the ballast file, so that writes in flight can use its reserved disk space")
	return true
}

// tableRanOut handles a flush or compaction that failed for lack of space. Pebble deletes the partial table.
func (s *space) tableRanOut() {
	s.setFull("there is no disk space for a flush or compaction; rejecting writes")
	s.noTables.Store(int64(time.Since(s.start) + tableDelay))
}

// awaitTable waits until a new table may be created. In the meantime, deletes can use the remaining space.
func (s *space) awaitTable() {
	for time.Since(s.start) < time.Duration(s.noTables.Load()) && !s.closing.Load() {
		time.Sleep(spacePollInterval)
	}
}

// createBallast writes the ballast file. The contents are pseudorandom, so that the file also occupies its full size on
// a file system with compression.
func (s *space) createBallast() error {
	f, err := s.fs.Create(s.ballastPath(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	chunk := make([]byte, 256<<10)
	noise := uint64(1)
	for i := range chunk {
		noise ^= noise << 13
		noise ^= noise >> 7
		noise ^= noise << 17
		chunk[i] = byte(noise)
	}
	for written := uint64(0); written < s.ballast && err == nil; written += uint64(len(chunk)) {
		chunk = chunk[:min(uint64(len(chunk)), s.ballast-written)]
		_, err = f.Write(chunk)
	}
	if err == nil {
		err = f.SyncData() // the kernel would otherwise write it all at once later, and stall the syncs of clients' writes
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, s.deleteBallast())
	}
	s.held = s.ballast
	return nil
}

func (s *space) deleteBallast() error {
	if err := s.fs.Remove(s.ballastPath()); err != nil {
		return err
	}
	s.held = 0
	return nil
}

// isNoSpace reports whether err means that the disk is full or a quota is exceeded.
func isNoSpace(err error) bool {
	return err != nil && platform.IsNoSpace(err)
}
