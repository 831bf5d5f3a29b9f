package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/freeport"
)

func say(client *http.Client, addr, room, line string) (string, error) {
	response, err := client.PostForm("http://"+addr+"/"+room, url.Values{"say": {line}})
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return string(text), err
}

func waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(5 * time.Millisecond) {
		if t.Failed() || time.Now().After(deadline) {
			t.Fatalf("gave up waiting until %s", what)
		}
	}
}

// While people chat, two processes join, and the first one stops together with its server. No request fails, and every
// response contains exactly the lines that were said.
func TestHandoverFailsNoRequest(t *testing.T) {
	rings := chord.Test(t, 3)
	router, err := rings[2].Service(t.Context(), "rooms", 64)
	if err != nil {
		t.Fatal(err)
	}
	defer router.Close()
	start := func(ring *chord.Ring) (addr string, stop func()) {
		addr = freeport.Take(t)
		ctx, cancel := context.WithCancel(context.Background())
		var served sync.WaitGroup
		served.Go(func() {
			if err := serve(ctx, ring.Client, addr); err != nil {
				t.Error(err)
			}
		})
		t.Cleanup(served.Wait)
		context.AfterFunc(t.Context(), cancel)
		waitFor(t, addr+" has joined", func() bool { return slices.Contains(router.Members(), addr) })
		return addr, func() { cancel(); served.Wait() }
	}
	first, stopFirst := start(rings[0])

	var entry atomic.Value // the process to which a load balancer would send requests
	var said [16]atomic.Int64
	var people sync.WaitGroup
	chatting, stop := context.WithCancel(t.Context())
	defer people.Wait()
	defer stop()
	entry.Store(first)
	for i := range said {
		people.Go(func() {
			// A shared transport dials connections that it never uses, and Shutdown waits five seconds for those.
			client := &http.Client{Transport: new(http.Transport)}
			defer client.CloseIdleConnections()
			for want := ""; chatting.Err() == nil; time.Sleep(5 * time.Millisecond) {
				line := fmt.Sprint(said[i].Add(1))
				want += line + "\n"
				if got, err := say(client, entry.Load().(string), fmt.Sprint("room", i), line); got != want {
					t.Errorf("room %d, line %s: got %q, %v", i, line, got, err)
					return
				}
			}
		})
	}
	chat := func() {
		for i := range said {
			before := said[i].Load()
			waitFor(t, "people have chatted", func() bool { return said[i].Load() > before+1 })
		}
	}
	chat()
	second, _ := start(rings[1])
	chat()
	entry.Store(second)
	start(rings[2])
	chat()
	stopFirst()
	if err := rings[0].Close(); err != nil {
		t.Error(err)
	}
	chat()
	if got := router.Members(); len(got) != 2 || slices.Contains(got, first) {
		t.Errorf("the members are %v", got)
	}
}
