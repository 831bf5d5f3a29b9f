package resp

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// waits sends a command that waits, and returns where its reply will be.
func (c talk) waits(line string) <-chan string {
	reply := make(chan string, 1)
	go func() { reply <- c.say(line + "\r\n") }()
	synctest.Wait()
	return reply
}

func TestWaitingAtOnce(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		start(t).talk(t).steps([][2]string{
			{"rpush b 1 2 3 4", ":4"},
			{"blpop a b 0", "*2 $1 b $1 1"},
			{"brpop a b 0", "*2 $1 b $1 4"},
			{"blmove b b left right 0", "$1 2"},
			{"brpoplpush b b 0", "$1 2"},
			{"blpop a a 0.2", "*-1"},
			{"blmove a a left left 0.2", "*-1"},
			{"set s x", "+OK"},
			{"blpop a s b 0", wrongType},
			{"blpop b s 0", "*2 $1 b $1 2"},
			{"blmove a b left right 0", "-" + string(redis.ErrCrossSlot)},
			{"blpop a -1", "-ERR timeout is negative"},
			{"blpop a x", "-ERR timeout is not a float or out of range"},
			{"blpop a inf", "-ERR timeout is out of range"},
			{"multi", "+OK"},
			{"blpop b 0", "+QUEUED"},
			{"blpop b 0", "+QUEUED"},
			{"blpop a b 0", "+QUEUED"},
			{"brpoplpush b b 0", "+QUEUED"},
			{"exec", "*4 *2 $1 b $1 3 *-1 -" + string(redis.ErrCrossSlot) + " $-1"},
			{`eval "return redis.call('blpop', KEYS[1], 0)" 1 b`, "$-1"},
			{"rpush {t}b x\r\nmulti\r\nblpop {t}a {t}b 0\r\nexec", ":1 +OK +QUEUED *1 *2 $4 {t}b $1 x"},
			{"command getkeys blpop a b 0", "*2 $1 a $1 b"},
		}...)
	})
}

// Who has waited longest gets the next element, and nobody gets one that another has.
func TestWaitingInLine(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		d := start(t)
		pusher := d.talk(t)
		var replies []<-chan string
		for i := range 5 {
			replies = append(replies, d.talk(t).waits([]string{"blpop a b 0", "blpop b a 9"}[i%2]))
		}
		if got := pusher.say("info clients\r\n"); !strings.Contains(got, "blocked_clients:5") {
			t.Errorf("got %s", got)
		}
		for i, push := range []string{"rpush b 0", "lpush a 1", "rpush a 2 3"} {
			pusher.say(push + "\r\n")
			synctest.Wait()
			for n := range min(i+1, 3) {
				if len(replies[n]) == 0 {
					t.Errorf("after %s, client %d still waits", push, n)
				}
			}
		}
		for i, key := range []string{"b", "a", "a", "a"} {
			if got, want := <-replies[i], fmt.Sprintf("*2 $1 %s $1 %d", key, i); got != want {
				t.Errorf("client %d got %s, want %s", i, got, want)
			}
		}
		pusher.say("set a x\r\n") // no list: it waits on
		synctest.Wait()
		pusher.say("get a\r\ndel a\r\n")
		pusher.say("rpush b last\r\n")
		if got := <-replies[4]; got != "*2 $1 b $4 last" {
			t.Errorf("got %s", got)
		}
		time.Sleep(idleTimeout + time.Second)
		synctest.Wait() // orders the timers that have closed the queues before the check
		if len(d.waitQueues.byKey) > 0 || d.waitQueues.waiting() > 0 {
			t.Errorf("%d keys are watched for nobody", len(d.waitQueues.byKey))
		}
	})
}

// A client that has gone, or whose time is up, takes nothing, and does not keep others waiting.
func TestWaitingInVain(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		d := start(t)
		gone := d.direct(t)
		func() {
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			var r door.Run
			gone.s.Serve(ctx, []byte("blpop k 0\r\n"), &r)
			done := make(chan []byte)
			go func() { done <- r.Wait(ctx) }()
			synctest.Wait()
			leave()
			if got := <-done; len(got) > 0 {
				t.Errorf("got %q", got)
			}
		}()
		late, other := d.talk(t).waits("blpop k 1.5"), d.talk(t).waits("blpop k 0")
		began := time.Now()
		if got := <-late; got != "*-1" || time.Since(began) != 1500*time.Millisecond {
			t.Errorf("got %s after %v", got, time.Since(began))
		}
		d.talk(t).say("rpush k x\r\n")
		if got := <-other; got != "*2 $1 k $1 x" {
			t.Errorf("got %s", got)
		}
	})
}

// The keys that are waited for are bounded.
func TestWaitingIsBounded(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		d := start(t)
		keys := slices.Repeat([]string{"k"}, 3)
		w := d.waitQueues.join(&blockedCommand{Blocking: &redis.Blocking{Form: node.List}}, keys)
		if w.err != nil || len(d.waitQueues.byKey[queueName{key: "k"}].clients) != 1 {
			t.Errorf("%v, %d clients", w.err, len(d.waitQueues.byKey[queueName{key: "k"}].clients))
		}
		for i := range maxWaitQueues - 1 {
			d.waitQueues.byKey[queueName{key: fmt.Sprint(i)}] = &waitQueue{end: func() {}}
		}
		if got, want := d.talk(t).say("blpop l 0\r\n"), "-"+string(errTooManyWaits); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		d.waitQueues.leave(w)
	})
}

// A client that goes while its pop waits for the key's turn takes nothing with it.
func TestCompareAndSetForClientThatLeft(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		d := start(t)
		c := d.talk(t)
		c.say("rpush k job\r\n")
		held, turn := make(chan bool), make(chan bool)
		go func() {
			_, _ = d.keys.Update(t.Context(), []byte("k"), func(*node.Result) (*node.Op, error) {
				close(held)
				<-turn
				return nil, nil
			})
		}()
		<-held
		ctx, leave := context.WithCancel(t.Context())
		var r door.Run
		d.direct(t).s.Serve(ctx, []byte("blpop k 0\r\n"), &r)
		done := make(chan []byte)
		go func() { done <- r.Wait(ctx) }()
		synctest.Wait()
		leave()
		synctest.Wait()
		close(turn)
		if got := <-done; len(got) > 0 {
			t.Errorf("nobody got %q", got)
		}
		if got := c.say("llen k\r\n"); got != ":1" {
			t.Errorf("llen: %s", got)
		}
	})
}

// A client that disconnects leaves the wait queue, even if it has sent more commands after its pop. The server detects
// this on the socket, so the test needs real TCP.
func TestGoneWithMoreBehind(t *testing.T) {
	d := start(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := door.NewServer(door.Config{Open: d.Session})
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Stop(context.Background()) })
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Fprintf(client, "blpop jobs 0\r\nset x %s\r\n", strings.Repeat("x", 100<<10)); err != nil {
		t.Fatal(err)
	}
	until := func(waiting int) {
		for d.waitQueues.waiting() != waiting { // go test's timeout ends a wait in vain
			time.Sleep(time.Millisecond)
		}
	}
	until(1)
	_ = client.Close()
	until(0)
}

// Watches without clients are limited in number, and end early on a key that keeps changing.
func TestIdleWatchesAreBounded(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		d := start(t)
		c := d.talk(t)
		watched := func(key string) bool {
			synctest.Wait()
			d.waitQueues.mu.Lock()
			defer d.waitQueues.mu.Unlock()
			return d.waitQueues.byKey[queueName{key: key}] != nil
		}
		for i := range maxIdleQueues + 1 {
			c.say(fmt.Sprintf("blpop k%d 0.001\r\n", i))
		}
		if watched("k0") || !watched("k1") {
			t.Errorf("the oldest key is watched: %v, the next: %v", watched("k0"), watched("k1"))
		}
		for range maxIdleChanges {
			c.say("rpush k1 x\r\n")
			synctest.Wait()
		}
		if watched("k1") || !watched("k2") {
			t.Errorf("the busy key is watched: %v, a quiet one: %v", watched("k1"), watched("k2"))
		}
	})
}

// A client that reuses a watch misses no change between its first attempt and its wait.
func TestChangeBeforeJoiningAnIdleQueue(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		d := start(t)
		c, queues := d.talk(t), &d.waitQueues
		c.say("xread block 1 streams s $\r\n")
		for _, changes := range []bool{false, true} {
			command := &blockedCommand{Blocking: &redis.Blocking{Form: node.Stream}, stream: &redis.StreamRead{}, arrived: queues.now()}
			if changes {
				c.say("xadd s * f v\r\n")
				synctest.Wait()
			}
			w := queues.join(command, []string{"s"})
			r, _ := queues.next(w)
			if (r != nil) != changes {
				t.Errorf("the key has changed: %v, but another attempt is due: %v", changes, r != nil)
			}
			if r != nil {
				queues.finish(r, [][]byte{nil}, nil)
			}
			queues.leave(w)
		}
	})
}
