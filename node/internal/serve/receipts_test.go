package serve

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/chordkv/chord/node/kv"
)

func requestsOf(sender uint64, n int) (requests []kv.RequestID) {
	s := kv.NewSender(sender)
	for range n {
		op := kv.Op{Key: []byte("k")}
		s.Begin(&op)
		requests = append(requests, op.Request)
	}
	return requests
}

func sampleReceipts() (table receiptTable) {
	for sender := range uint64(2) {
		requests := requestsOf(sender, 5)
		table.add(requests[4], 2, 1000+int64(sender), receipt{reply: "out of order"})
		table.add(requests[1], 2, 1000, receipt{})
		table.add(requests[2], 1, 1000, receipt{lost: true})
		table.add(requests[3], 2, 1000, receipt{blob: blob{id: 7, size: 9000, chunk: 1 << 20}, offset: 4000, length: 5000})
	}
	return table
}

func TestReceiptsRoundTrip(t *testing.T) {
	table := sampleReceipts()
	encoded := table.encode()
	if got, err := decodeReceipts(encoded); err != nil || !reflect.DeepEqual(got, table) {
		t.Errorf("got %+v, %v; want %+v", got, err, table)
	}
	if got := lastReceipt(encoded); got != 1001 {
		t.Errorf("the latest receipt is from %d, want 1001", got)
	}
	if _, err := decodeReceipts(encoded[:len(encoded)-1]); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("truncated: got %v, want %v", err, kv.ErrCorrupt)
	}
}

// A request that was applied is never reported as new, however small the size limit of the table is.
func TestReceiptsWithinALimit(t *testing.T) {
	requests := requestsOf(1, 1000)
	for limit, replies := range map[int]int{200_000: 1000, 60_000: 500, 3000: 0, 100: 0} {
		var table receiptTable
		for _, r := range requests {
			table.add(r, 1, 1000, receipt{reply: strings.Repeat("r", 100)})
		}
		encoded, err := table.encodeWithin(limit)
		if err != nil || len(encoded) > limit {
			t.Fatalf("limit %d: got %d bytes, %v", limit, len(encoded), err)
		}
		if table, err = decodeReceipts(encoded); err != nil {
			t.Fatal(err)
		}
		for i, request := range requests {
			if r, found := table.find(request); !found || r.lost != (i < len(requests)-replies) {
				t.Fatalf("limit %d, request %d: got %+v, found: %v", limit, i, r, found)
			}
		}
	}
}

// A table in reused memory has only its own receipts, and does not change the encodings of earlier tables.
func TestReceiptsInReusedMemory(t *testing.T) {
	requests := requestsOf(1, 200)
	var encodings []kv.Receipts
	var encoded kv.Receipts
	floorAt := func(i int) int { return i / 40 * 30 }
	for i, request := range requests {
		table, err := decodeReceipts(encoded)
		if err != nil {
			t.Fatal(err)
		}
		_, floor := requests[floorAt(i)].Sequence()
		table.add(request, floor, 1000, receipt{lost: i%3 == 0, reply: strings.Repeat("r", i%3)})
		encoded = table.encode()
		encodings = append(encodings, encoded)
		table.release()
	}
	for last, encoded := range encodings {
		table, _ := decodeReceipts(encoded)
		for i, request := range requests {
			r, found := table.find(request)
			lost := i < floorAt(last) || i%3 == 0
			if found != (i <= last) || found && (r.lost != lost || !lost && len(r.reply) != i%3) {
				t.Fatalf("table %d, request %d: got %+v, found: %v", last, i, r, found)
			}
		}
		table.release()
	}
}

func FuzzDecodeReceipts(f *testing.F) {
	f.Add(string(sampleReceipts().encode()))
	f.Fuzz(func(t *testing.T, encoded string) {
		table, err := decodeReceipts(kv.Receipts(encoded))
		if err != nil {
			return
		}
		for _, s := range table {
			for _, r := range s.receipts {
				if r.offset+r.length > r.blob.size || r.blob.size > 0 && r.blob.chunk == 0 {
					t.Errorf("the receipt %+v points outside its blob", r)
				}
			}
		}
	})
}
