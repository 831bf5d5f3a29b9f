package gate

import (
	"bytes"
	"io"
	"net"
	"net/url"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// refusePlain speaks just enough HTTP/2 to fail each RPC of a plaintext client with the given message. It announces a
// flow-control window of 0, so that the client does not send keys and values unencrypted.
func refusePlain(conn net.Conn, why string) {
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
	preface := make([]byte, len(http2.ClientPreface))
	if _, err := io.ReadFull(conn, preface); err != nil || string(preface) != http2.ClientPreface {
		return
	}
	f := http2.NewFramer(conn, conn)
	f.SetMaxReadFrameSize(16 << 10)
	err := f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
	for err == nil {
		var frame http2.Frame
		if frame, err = f.ReadFrame(); err != nil {
			return
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				err = f.WriteSettingsAck()
			}
		case *http2.PingFrame:
			if !frame.IsAck() {
				err = f.WritePing(true, frame.Data)
			}
		case *http2.HeadersFrame:
			answer := http2.HeadersFrameParam{StreamID: frame.StreamID, BlockFragment: unauthenticated(why), EndHeaders: true, EndStream: true}
			if err = f.WriteHeaders(answer); err == nil {
				err = f.WriteRSTStream(frame.StreamID, http2.ErrCodeNo)
			}
		}
	}
}

// unauthenticated encodes the HTTP/2 headers of a gRPC response with the status Unauthenticated.
func unauthenticated(why string) []byte {
	var b bytes.Buffer
	encoder := hpack.NewEncoder(&b)
	for _, field := range [][2]string{
		{":status", "200"}, {"content-type", "application/grpc"}, {"grpc-status", "16"}, {"grpc-message", url.PathEscape(why)},
	} {
		_ = encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}) // writing to a bytes.Buffer cannot fail
	}
	return b.Bytes()
}
