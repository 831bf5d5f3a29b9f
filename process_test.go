package chord_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/ballast"
	"github.com/chordkv/chord/internal/testutil/freeport"
)

// beMember in the environment makes the test binary a program that embeds the process it describes.
const beMember = "TEST_BE_MEMBER"

func TestMain(m *testing.M) {
	if text := os.Getenv(beMember); text != "" {
		embed(text)
	}
	os.Exit(ballast.Run(m))
}

// embed is such a program. It ends when it is killed.
func embed(text string) {
	var cfg struct {
		Data, Listen string
		Join         []string
	}
	if err := json.Unmarshal([]byte(text), &cfg); err != nil {
		panic(err)
	}
	r, err := chord.Start(context.Background(), chord.Config{Data: cfg.Data, Listen: cfg.Listen, Join: cfg.Join, Expect: len(cfg.Join)})
	if err != nil {
		panic(err)
	}
	fmt.Println("member")
	<-r.Done()
	panic(r.Close())
}

// startMember starts a program that embeds a process, and returns when that is a member.
func startMember(t *testing.T, data, listen string, join []string) (kill func()) {
	t.Helper()
	text, err := json.Marshal(map[string]any{"Data": data, "Listen": listen, "Join": join})
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.Env, cmd.Stderr = append(os.Environ(), beMember+"="+string(text)), os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = func() {
		_ = cmd.Process.Kill() // unless it was killed before
		_ = cmd.Wait()
	}
	t.Cleanup(kill)
	late := time.AfterFunc(testTimeout, kill)
	defer late.Stop()
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "member\n" {
		t.Errorf("%s is no member: %q, %v", listen, line, err)
	}
	return kill
}

// Of three programs that embed a process each, one is killed and started again while a client writes: nothing that was
// acknowledged is lost.
//
// It runs in real time, because the programs are separate processes.
func TestProgramIsKilled(t *testing.T) {
	t.Parallel()
	const n, killed = 3, 1
	addrs, dirs, kills := make([]string, n), make([]string, n), make([]func(), n)
	for i := range n {
		addrs[i], dirs[i] = freeport.Take(t), filepath.Join(t.TempDir(), "data")
	}
	concurrently(n, func(i int) { kills[i] = startMember(t, dirs[i], addrs[i], addrs) })
	if t.Failed() {
		t.FailNow()
	}
	c, err := chord.Dial(addrs...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	written := 0
	write := func(more int) {
		for range more {
			key := fmt.Sprint("key-", written)
			if err := c.Put(t.Context(), key, []byte("value of "+key)); err != nil {
				t.Errorf("put %s: %v", key, err)
			}
			written++
		}
	}
	write(100)
	kills[killed]()
	write(100)
	startMember(t, dirs[killed], addrs[killed], addrs)
	write(100)
	kills[killed+1]() // so that the one that is back counts
	for i := range written {
		key := fmt.Sprint("key-", i)
		if got, err := c.Get(t.Context(), key); string(got) != "value of "+key {
			t.Errorf("get %s: got %q, %v", key, got, err)
		}
	}
}
