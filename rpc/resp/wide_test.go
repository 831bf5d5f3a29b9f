package resp

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"io"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// weighedLocal notes the most bytes that one batch has returned.
type weighedLocal struct {
	countedLocal
	most atomic.Int64
}

func (l *weighedLocal) DoEach(ctx context.Context, ops []node.Op, answer func(int, node.Result, error)) {
	var bytes atomic.Int64
	l.countedLocal.DoEach(ctx, ops, func(i int, r node.Result, err error) {
		l.most.Store(max(bytes.Add(int64(len(r.Value))), l.most.Load()))
		answer(i, r, err)
	})
}

// If the values of a wide batch turn out to be large, it reads few of them, and all commands still succeed.
func TestWideBatchMeetsLargeValues(t *testing.T) {
	testtier.FullOnly(t)
	const keys, size = 300, 30_000
	value := fmt.Sprintf("$%d;%s", size, strings.Repeat("v", size))
	inBubble(t, func(t *testing.T) {
		servers := doortest.Start(t, 4) // so that some values are on other servers only
		local := &weighedLocal{countedLocal: countedLocal{Local: servers[0].Core}}
		d := firstDoor(t, servers, Config{Keys: door.NewLocalKeys(servers[0], local)})
		filler := d.talk(t)
		for i := range keys {
			filler.ask("set", fmt.Sprintf("{%d}", i+1), strings.Repeat("v", size))
		}
		for _, test := range []struct{ mode, request, want string }{
			{"readwrite", pipelineOf(keys, "get {#}"), pipelineOf(keys, value)},
			{"readonly", pipelineOf(keys, "get {#}"), pipelineOf(keys, value)},
			{"readwrite", "mget " + strings.ReplaceAll(pipelineOf(keys, "{#}"), "\r\n", " ") + "\r\n", fmt.Sprintf("*%d\r\n", keys) + pipelineOf(keys, value)},
			{"readwrite", pipelineOf(keys, "multi;exists {#}n;get {#};exec"), pipelineOf(keys, "+OK;+QUEUED;+QUEUED;*2;:0;"+value)},
			{"readwrite", pipelineOf(keys, "incr {#}n;mget {#}n {#}"), pipelineOf(keys, ":1;*2;$1;1;"+value)},
			{"readwrite", pipelineOf(keys, "multi;incr {1}m;get {1};exec"), pipelineOf(keys, "+OK;+QUEUED;+QUEUED;*2;:#;"+value)},
			{"readwrite", pipelineOf(keys, "getdel {#}"), pipelineOf(keys, value)},
		} {
			c := d.talk(t)
			c.ask(test.mode)
			local.requests.Store(0)
			local.most.Store(0)
			if got := c.send(test.request); got != test.want {
				t.Errorf("%.30q: got %.300q", test.request, strings.ReplaceAll(got, strings.Repeat("v", size), "@"))
			}
			if requests, most := local.requests.Load(), local.most.Load(); requests > 40 || most > 8<<20 {
				t.Errorf("%.30q: got %d requests of up to %d bytes", test.request, requests, most)
			}
		}
	})
}

// slowTag makes each read of a program take time.
type slowTag struct{ node.Tag }

func (s slowTag) Get(key []byte) (node.Result, error) {
	time.Sleep(50 * time.Millisecond)
	return s.Tag.Get(key)
}

func (slowTag) Now() time.Time { return time.Now() }

// Scripts that together take much longer than the timeout all run, once and in order.
func TestWidePipelineMeetsSlowScripts(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		d := newDoor(t, p, Config{})
		run := d.Runner(nil)
		p.Core.SetRunner(func(tag node.Tag, programs [][]byte) (node.Batch, error) { return run(slowTag{tag}, programs) }, nil)
		c := serveSockets(t, door.Config{Open: d.SingleSession, Timeout: 4 * time.Second}).dial(t)
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprint(c, pipelineOf(200, `eval "redis.call('get','#') return redis.call('incr','n')" 1 n`))
		want := pipelineOf(200, ":#")
		got := make([]byte, len(want))
		if _, err := io.ReadFull(c, got); string(got) != want {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestRestoreCountsDecodedBytes(t *testing.T) {
	// 264,001 zero bytes, which LZF compresses to 3 KB.
	const size = 264_001
	payload := sealed("\x00\xc3\x4b\xba\x80\x00\x04\x07\x41\x00\x00" + strings.Repeat("\xe0\xff\x00", 1000))
	if got := dump.Size([]byte(payload), 1000); got != 1000 {
		t.Errorf("got a size of %d, want the limit", got)
	}
	inBubble(t, func(t *testing.T) {
		command := fmt.Sprintf("*5\r\n$7\r\nrestore\r\n$1\r\nk\r\n$1\r\n0\r\n$%d\r\n%s\r\n$7\r\nreplace\r\n", len(payload), payload)
		var r door.Run
		start(t).direct(t).s.Serve(t.Context(), []byte(strings.Repeat(command, 20)), &r)
		if want := pipelineOf(maxRunBytes/size+1, "+OK"); string(r.Out) != want {
			t.Errorf("the first run has replied %q, want %q", r.Out, want)
		}
	})
}

// sealed appends the version and the checksum of a payload.
func sealed(value string) string {
	b := append([]byte(value), 6, 0)
	return string(binary.LittleEndian.AppendUint64(b, ^crc64.Update(math.MaxUint64, crc64.MakeTable(0x95ac9329ac4bc9b5), b)))
}
