package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/chordkv/chord"
)

const maxText = 64 << 10 // a room forgets its oldest lines beyond this size

type room struct {
	sync.Mutex
	loaded bool
	text   []byte
}

// talk adds a line to a room, unless the line is empty, and returns the room's text. Only the first read uses the ring.
func talk(ctx context.Context, store *chord.Client, shard *chord.Shard, name, line string) ([]byte, error) {
	found, _ := shard.Memory.LoadOrStore(name, new(room))
	r := found.(*room)
	r.Lock()
	defer r.Unlock()
	if !r.loaded {
		text, err := store.Get(ctx, shard.Key(name))
		if err != nil && !errors.Is(err, chord.ErrNotFound) {
			return nil, err
		}
		r.text, r.loaded = text, true
	}
	if line == "" {
		return r.text, nil
	}
	text := fmt.Appendln(r.text, line)
	for len(text) > maxText {
		_, text, _ = bytes.Cut(text, []byte("\n"))
	}
	if err := shard.Txn(chord.Put(shard.Key(name), text)); err != nil { // refused if the room has a new owner
		return nil, err
	}
	r.text = text
	return text, nil
}

// serve answers requests until ctx ends, and then hands its rooms over.
func serve(ctx context.Context, store *chord.Client, addr string) error {
	rooms, err := store.Service(ctx, "rooms", 64)
	if err != nil {
		return err
	}
	defer rooms.Close()
	mux := http.NewServeMux()
	mux.HandleFunc("/{room}", func(w http.ResponseWriter, req *http.Request) {
		name, line := req.PathValue("room"), req.FormValue("say")
		if len(name) > 100 || len(line) > 1000 {
			http.Error(w, "a name may have 100 bytes, and a line 1,000", http.StatusBadRequest)
			return
		}
		var text []byte
		err := rooms.Do(req.Context(), name, func(shard *chord.Shard) (err error) {
			text, err = talk(req.Context(), store, shard, name, line)
			return err
		})
		if moved, ok := errors.AsType[*chord.MovedError](err); ok {
			http.Redirect(w, req, "http://"+moved.Addr+req.RequestURI, http.StatusTemporaryRedirect)
		} else if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		} else {
			w.Header().Set("Content-Type", "text/plain")
			_, _ = w.Write(text)
		}
	})
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second}
	go func() { _ = server.Serve(listener) }() // it ends with Shutdown
	err = rooms.Serve(ctx, listener.Addr().String(), nil)
	time.Sleep(time.Second) // other processes may still redirect clients to this one
	_ = rooms.Close()       // ends the requests that wait for a shard
	return errors.Join(err, server.Shutdown(context.Background()))
}

func main() {
	listen, addr := flag.String("ring", "", "address for the ring"), flag.String("http", "127.0.0.1:8080", "address for HTTP")
	data, join := flag.String("data", "", "data directory"), flag.String("join", "", "ring address of another process")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ring, err := chord.Start(ctx, chord.Config{Listen: *listen, Data: *data, Join: strings.Fields(*join)})
	if err == nil {
		err = errors.Join(serve(ctx, ring.Client, *addr), ring.Close())
	}
	if err != nil {
		log.Fatal(err)
	}
}
