package restore

import (
	"context"
	"fmt"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/snapshot"
	"github.com/chordkv/chord/internal/snapshot/codec"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const (
	// inFlightBytes lets a server receive batches while it stores one. A larger record travels alone.
	inFlightBytes = 3 * bulk.MaxBytes
	// maxRedirects limits the redirects of one attempt, because servers can briefly name each other as the owner.
	maxRedirects = 3
)

// load commits all records of the file. It returns nil only if the file was complete.
func (s *session) load(ctx context.Context, from *snapshot.Reader) error {
	group, ctx := errgroup.WithContext(ctx)
	memory := semaphore.NewWeighted(inFlightBytes)
	group.Go(func() error {
		return s.readBatches(from, func(batch []node.Record, size int) error {
			weight := int64(min(size, inFlightBytes))
			if err := memory.Acquire(ctx, weight); err != nil {
				return err
			}
			group.Go(func() error {
				defer memory.Release(weight)
				return s.commit(ctx, batch)
			})
			return nil
		})
	})
	return group.Wait()
}

// readBatches divides the file into batches that are large enough for a store to ingest them as tables.
func (s *session) readBatches(from *snapshot.Reader, start func(batch []node.Record, size int) error) error {
	limit := bulk.Limit{Records: min(bulk.MaxRecords, codec.MaxRecords), Bytes: s.maxBatch}
	var batch []node.Record
	size := 0
	// Bound: each iteration consumes a frame of the file.
	for {
		records, err := from.Next()
		if err == io.EOF {
			return start(batch, size)
		}
		if err != nil {
			return err
		}
		for i := range records {
			r := &records[i]
			if err := s.inspect(r); err != nil {
				return err
			}
			if !limit.Allows(len(batch)+1, size+r.Size()) {
				if err := start(batch, size); err != nil {
					return err
				}
				batch, size = make([]node.Record, 0, len(batch)), 0
			}
			batch, size = append(batch, *r), size+r.Size()
		}
	}
}

// inspect notes what audit and finish must know about a record, and refuses a key that clients could not use in this ring.
func (s *session) inspect(r *node.Record) error {
	s.clock = max(s.clock, r.Version.Time)
	s.ledger.add(r)
	switch kind := keyspace.KindOf(r.Key); {
	case r.Tombstone:
	case kind == keyspace.Journal:
		s.journals[string(keyspace.TagOfJournal(r.Key))] = struct{}{}
	case kind != keyspace.User:
	case keyspace.TooLong(r.Key, s.maxKey):
		db := max(keyspace.DatabaseOf(r.Key), 0)
		return fmt.Errorf("the key %.100q in database %d has %d bytes, but the ring's limit is %d; restart the servers with a higher --max-key-bytes",
			r.Key[len(keyspace.DatabasePrefix(db)):], db, keyspace.Size(r.Key), s.maxKey)
	}
	return s.checkValue(snapshot.ValueBytes(r))
}

// checkValue refuses a value that exceeds the limit of any server.
func (s *session) checkValue(size int) error {
	if size <= s.maxValue {
		return nil
	}
	return fmt.Errorf("the snapshot has a value of %d bytes, but the ring's limit is %d; restart the servers with a higher --max-value-bytes, whose default depends on their memory", size, s.maxValue)
}

// commit sends a batch to the owners of its records.
func (s *session) commit(ctx context.Context, batch []node.Record) error {
	// Bound: each iteration commits at least one record.
	for len(batch) > 0 {
		var n int
		err := retry(ctx, func() (err error) {
			n, err = s.sendToOwner(ctx, batch)
			return err
		})
		if err != nil {
			return err
		}
		if batch = batch[n:]; s.Loaded != nil {
			s.Loaded(n)
		}
	}
	return nil
}

// sendToOwner makes one attempt to commit the leading records that have the same owner, and returns their number.
func (s *session) sendToOwner(ctx context.Context, batch []node.Record) (int, error) {
	trace, err := s.Client.Lookup(ctx, batch[0].Place, nil)
	if err != nil {
		return 0, err
	}
	arc, addr := trace.Owner.Arc(), trace.Owner.Self.Addr
	if end := slices.IndexFunc(batch, func(r node.Record) bool { return !arc.Contains(r.Place) }); end > 0 {
		batch = batch[:end]
	}
	size := 0
	for i := range batch {
		size += batch[i].Size()
	}
	request := &chordv1.LoadRecordsRequest{State: s.state.String(), Records: codec.Append(make([]byte, 0, size), batch)}
	response, err := callOwner(ctx, &s.servers, addr, stub.LoadRecords, request)
	n := int(response.GetLoaded())
	if err == nil && (n < 1 || n > len(batch)) {
		err = fmt.Errorf("the owner of %v claims to have loaded %d of %d records", batch[0].Place, n, len(batch))
	}
	return n, err
}
