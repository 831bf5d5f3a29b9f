package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/snapshot"
	"github.com/chordkv/chord/internal/snapshot/codec"
)

// snapshot saves a ring of five servers, and restores the file into three servers and into one. It also imports the
// same keys in bulk.
func (b *bench) snapshot(ctx context.Context) error {
	dir, err := os.MkdirTemp(b.dir, "snapshots-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	theirSave, theirLoad, err := b.rdbTimes(ctx)
	if err != nil {
		return err
	}
	commands, lines := filepath.Join(dir, "commands"), filepath.Join(dir, "lines.tsv")
	if err := errors.Join(b.data.writeFile(commands, b.data.appendSet), b.data.writeFile(lines, b.data.appendLine)); err != nil {
		return err
	}
	theirPipe, err := b.pipeTime(ctx, commands)
	if err != nil {
		return err
	}
	if err := b.bulkImport(ctx, lines, filepath.Join(dir, "imported"), theirPipe); err != nil {
		return err
	}
	file := filepath.Join(dir, "saved")
	if err := b.onRing(ctx, b.data, func(ctx context.Context, r loadedRing) error { return b.save(ctx, r, file, theirSave) }); err != nil {
		return err
	}
	want, err := b.data.digest(file)
	if err != nil {
		return err
	}
	for _, servers := range []int{replicas, 1} {
		again := filepath.Join(dir, "again")
		if err := b.restore(ctx, servers, file, again, theirLoad, theirPipe); err != nil {
			return err
		}
		got, err := b.data.digest(again)
		if err != nil {
			return err
		}
		if !bytes.Equal(got, want) {
			return fmt.Errorf("the keys of a restored ring of %d differ from the snapshot", servers)
		}
	}
	return nil
}

func (b *bench) save(ctx context.Context, r loadedRing, file string, theirs float64) error {
	if err := r.startInSync(ctx, 3, 4); err != nil {
		return err
	}
	if err := r.awaitCompactions(ctx); err != nil {
		return err
	}
	r.clients.steady(ctx, lightRate)
	sleep(ctx, warmup)
	r.clients.lap()
	used, err := b.chordSnapshot(ctx, r.cluster, "save", file)
	if err != nil {
		return err
	}
	sleep(ctx, warmup)
	r.clients.pause(func() {}) // a write counts only when it has ended
	seen := r.clients.lap()
	if seen.errors > 0 || len(seen.latencies) == 0 {
		return fmt.Errorf("%d writes have succeeded and %d have failed: %v", seen.writes, seen.errors, seen.firstError)
	}
	st, err := os.Stat(file)
	if err != nil {
		return err
	}
	b.reportUsage(fmt.Sprintf("Snapshot of 5 servers (%d MB)", st.Size()/1e6), used, "valkey-cli --rdb", theirs)
	b.report(row{title: "  slowest write", value: slices.Max(seen.latencies).Seconds(), unit: "s", floor: atMost(1)})
	return nil
}

// restore loads a file into a new ring, and saves that ring to another file.
func (b *bench) restore(ctx context.Context, servers int, file, again string, theirLoad, theirPipe float64) error {
	ctx, c, err := newCluster(ctx, b.options, b.data, fmt.Sprint("restore", servers))
	if err != nil {
		return err
	}
	defer c.close()
	if servers == 1 {
		err = c.run(0, b.chordd, "--data", c.dataDir(0), "--listen", c.addr(0, peerPort), "--admin", c.addr(0, adminPort))
	} else {
		err = c.startInSync(ctx, 0, 1, 2)
	}
	if err == nil {
		err = b.await(ctx, "readiness", func(ctx context.Context) error { return c.probe(ctx, 0, "/readyz") })
	}
	if err != nil {
		return err
	}
	used, err := b.chordSnapshot(ctx, c, "restore", file)
	if err != nil {
		return err
	}
	b.reportUsage(fmt.Sprint("Restore into a ring of ", servers), used, "Valkey's load", theirLoad)
	if servers > 1 {
		b.report(row{title: "  speed relative to valkey-cli --pipe", value: theirPipe / used.seconds, unit: "x", note: fmt.Sprintf("%.2f s", theirPipe)})
		if err := c.awaitSync(ctx); err != nil {
			return err
		}
	}
	_, err = b.chordSnapshot(ctx, c, "save", again)
	return err
}

// appendLine appends a write as a line of a TSV file. The values need no escapes.
func (d dataset) appendLine(dst []byte, w write) []byte {
	return append(d.appendValue(append(dst, keyName(w.key)+"\t"...), w), '\n')
}

// writeFile creates a file with the initial write of each key.
func (d dataset) writeFile(name string, appendWrite func([]byte, write) []byte) error {
	file, err := os.Create(name)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(file)
	for key := range d.keys {
		_, _ = out.Write(appendWrite(out.AvailableBuffer(), write{key: key})) // Flush reports the error
	}
	return errors.Join(out.Flush(), file.Close())
}

// bulkImport loads a file into a new ring, and checks the result in a snapshot with the name saved.
func (b *bench) bulkImport(ctx context.Context, file, saved string, theirs float64) error {
	ctx, c, err := newCluster(ctx, b.options, b.data, "import")
	if err != nil {
		return err
	}
	defer c.close()
	if err := c.startInSync(ctx, 0, 1, 2); err != nil {
		return err
	}
	args := []string{"import", file, "--bulk", "--strict", "--insecure", "--server", c.addr(0, peerPort)}
	if b.data.single() {
		args = append(args, "--db", strconv.Itoa(keyspace.Databases))
	}
	used, err := b.command(ctx, b.chord(), args...)
	if err != nil {
		return err
	}
	b.reportUsage("Bulk import into a ring of 3", used, "valkey-cli --pipe", theirs)
	if _, err := b.chordSnapshot(ctx, c, "save", saved); err != nil {
		return err
	}
	_, err = b.data.digest(saved)
	return err
}

// usage is what a command has needed.
type usage struct{ seconds, mebibytes float64 }

func (b *bench) reportUsage(title string, used usage, peer string, theirs float64) {
	b.report(row{title: title, value: used.seconds, unit: "s"})
	b.report(row{title: "  speed relative to " + peer, value: theirs / used.seconds, unit: "x", goal: atLeast(0.33), note: fmt.Sprintf("%.2f s", theirs)})
	b.report(row{title: "  client's peak memory", value: used.mebibytes, unit: "MiB", floor: atMost(200)})
}

func (b *bench) chordSnapshot(ctx context.Context, c *cluster, verb, file string) (usage, error) {
	return b.command(ctx, b.chord(), "snapshot", verb, file, "--insecure", "--server", c.addr(0, peerPort))
}

// command runs a program to its end. On Linux, the memory is an upper bound, because it starts at that of this program.
func (o *options) command(ctx context.Context, program string, args ...string) (usage, error) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.SysProcAttr = environment(), endsWithParent()
	began := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		return usage{}, fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	kibibytes := float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)
	if runtime.GOOS == "darwin" { // reports bytes
		kibibytes /= 1024
	}
	return usage{time.Since(began).Seconds(), kibibytes / 1024}, nil
}

// digest checks that a snapshot has every key of the dataset, with a value that belongs to that key. It returns a hash
// of all fields of those records.
func (d dataset) digest(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	r, err := snapshot.NewReader(file)
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	var buffer []byte
	records, err := r.Next()
	for ; err == nil; records, err = r.Next() {
		for i, record := range records {
			if keyspace.KindOf(record.Key) != keyspace.User {
				continue
			}
			digits, _, _ := bytes.Cut(record.Value, []byte(":"))
			serial, _ := strconv.Atoi(string(digits)) // a malformed number fails the comparison
			key, _ := strconv.Atoi(string(record.Key[bytes.LastIndexByte(record.Key, ':')+1:]))
			if buffer = d.appendValue(buffer[:0], write{key, serial}); !bytes.Equal(record.Value, buffer) {
				return nil, fmt.Errorf("%s: the key %q has the wrong value %.20q", name, record.Key, record.Value)
			}
			buffer = codec.Append(buffer[:0], records[i:i+1])
			sum.Write(buffer)
		}
	}
	if err != io.EOF {
		return nil, err
	}
	if got := r.Totals().Keys; got != int64(d.keys) {
		return nil, fmt.Errorf("%s has %d of %d keys", name, got, d.keys)
	}
	return sum.Sum(nil), nil
}
