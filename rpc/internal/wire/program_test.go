package wire

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

var sampleProgram = node.Op{
	Kind: node.OpProgram, Key: []byte("key"), Value: []byte("program"), Level: node.LevelAll,
	Request: node.RequestID{1, 2, 3}, Retry: true, Age: time.Second, Floor: 7,
}

// TestProgramEncoding compares the handwritten encoding with the .proto files.
func TestProgramEncoding(t *testing.T) {
	call := OpCall{Op: sampleProgram, Direct: true}
	message := call.appendTo(nil)
	var generated chordv1.OpCall
	if err := proto.Unmarshal(message, &generated); err != nil {
		t.Fatal(err)
	}
	want := call.FirstPart().GetChange()
	want.Value = sampleProgram.Value
	if !proto.Equal(generated.GetChange(), want) {
		t.Errorf("got %v, want %v", generated.GetChange(), want)
	}
	var got OpCall
	if err := got.read(message); err != nil || !got.Direct || !reflect.DeepEqual(got.Op, sampleProgram) {
		t.Errorf("got %+v, %v", got, err)
	}

	reply := ReplyTo(&sampleProgram, node.Result{Value: []byte("reply"), Acks: 2}, false)
	reply.Ticket = 9
	var generatedReply chordv1.OpReply
	if err := proto.Unmarshal(reply.appendTo(nil), &generatedReply); err != nil {
		t.Fatal(err)
	}
	if want := (&chordv1.ChangeResponse{Reply: []byte("reply"), Acks: 2, Ticket: 9}); !proto.Equal(generatedReply.GetChange(), want) {
		t.Errorf("got %v, want %v", generatedReply.GetChange(), want)
	}
}

func TestProgramCodecDoesNotAllocate(t *testing.T) {
	call, buf := OpCall{Op: sampleProgram}, make([]byte, 0, 100)
	var got OpCall
	if n := testing.AllocsPerRun(100, func() { _ = got.read(call.appendTo(buf)) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestWireOfProgramReply(t *testing.T) {
	for _, fresh := range []bool{false, true} {
		want := node.Result{Value: []byte("reply"), Acks: 2, Fresh: fresh}
		if got, _, err := (Wire{}).DoResponse(want); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	}
}

// A ChangeRequest of an unknown kind fails only its own call. Rolling upgrades depend on that.
func TestUnknownKindFailsAlone(t *testing.T) {
	message, err := proto.Marshal(&chordv1.OpBatch{Calls: []*chordv1.OpCall{
		{Seq: 1, Op: &chordv1.OpCall_Change{Change: &chordv1.ChangeRequest{Kind: 99, Key: []byte("a")}}},
		{Seq: 2, Op: &chordv1.OpCall_Get{Get: &chordv1.GetRequest{Key: []byte("b")}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	var got OpCalls
	if err := got.Decode(message); err != nil {
		t.Fatal(err)
	}
	if first, second := got.Items[0], got.Items[1]; first.Seq != 1 || !errors.Is(first.Err, node.ErrInvalid) || second.Err != nil {
		t.Errorf("got %+v and %+v", first, second)
	}
}

func TestReceiptsAboveTheLimit(t *testing.T) {
	record := node.Record{Key: []byte("a"), Version: node.Version{Time: 1}, History: "\x01"}
	record.Receipts = node.Receipts(make([]byte, node.MaxReceiptsBytes+1))
	if _, _, _, err := (Wire{}).ApplyRequest([]node.Record{record}, nil); err == nil || !strings.Contains(err.Error(), "record.receipts") {
		t.Errorf("got %v", err)
	}
}
