package host

import (
	"bufio"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/rpc/access"
)

// TestDoorsOfAnEncryptedRing: clients of Redis and memcached show a token as their password, and get no further than
// that allows.
func TestDoorsOfAnEncryptedRing(t *testing.T) { memnet.Bubble(t, testDoorsOfAnEncryptedRing) }

func testDoorsOfAnEncryptedRing(t *testing.T) {
	cfg := onDisk(t)
	cfg.TLS, cfg.Resp, cfg.Memcached, cfg.AllowFlush, cfg.Bootstrap = TLSOn, "127.0.0.1:0", "127.0.0.1:0", true, 1
	cfg.WriteQuorum, cfg.ReadQuorum = 1, 1
	p, err := startProcess(t.Context(), cfg, Options{}, false)
	if err != nil {
		t.Fatal(err)
	}
	defer p.release()
	if err := p.enter(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := p.doors.open(); err != nil {
		t.Fatal(err)
	}
	defer p.doors.stop(t.Context())
	token := func(g access.Grant) string {
		shown, err := p.encryption.keys.NewToken(g, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return shown.Text()
	}
	web := token(access.Grant{Role: access.Client, Name: "web", Read: []string{"news/"}, Write: []string{"app/"}})
	all := token(access.Grant{Role: access.Client, Name: "all", All: access.WriteAll})
	operator := token(access.Grant{Role: access.Operator, Name: "ann"})
	joins := token(access.Grant{Role: access.Process})

	other, err := network.Dial(t.Context(), "tcp", p.Doors()[0].Addr) // which is not for web to close
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	fmt.Fprintf(other, "AUTH %s\r\n", all)
	if answer, err := bufio.NewReader(other).ReadString('\n'); err != nil || answer != "+OK\r\n" {
		t.Fatalf("%q, %v", answer, err)
	}

	for _, dialog := range []struct {
		door  int
		lines [][2]string // what is sent, and how the answer begins
	}{
		{0, [][2]string{
			{"GET app/x", "-NOAUTH Authentication required."},
			{"HELLO 3", "-NOAUTH HELLO must be called"},
			{"AUTH nonsense", "-WRONGPASS the token is corrupt"},
			{"AUTH " + joins, "-WRONGPASS this token can only be used to join a server"},
			{"AUTH shop " + web, "-WRONGPASS the token does not belong to user"},
			{"AUTH web " + web, "+OK"},
			{"CLIENT KILL USER shop SKIPME no", ":0"},
			{"ACL WHOAMI", "$3"}, // web
			{"SET app/x 1", "+OK"},
			{"INCR app/x", ":2"},
			{"GET other", `-NOPERM client "web" may read app/, news/ only`},
			{"SET news/x 1", `-NOPERM client "web" may write app/ only`},
			{"EXISTS other", "-NOPERM"},
			{`EVAL "return redis.call('get',KEYS[1])" 1 other`, "-NOPERM"},
			{"GETSET other 1", "-NOPERM"},
			{"WATCH other", "-NOPERM"},
			{"SLOWLOG GET", "-NOPERM"},
			{"SLOWLOG RESET", "-NOPERM"},
			{"CONFIG SET slowlog-log-slower-than 0", "-NOPERM"},
			{"DBSIZE", "-NOPERM"},
			{"KEYS *", "-NOPERM"},
			{"KEYS app/*", `-NOPERM listing or counting keys requires read access to all keys, but client "web" may read`},
			{"SCAN 0", "-NOPERM listing or counting keys"},
			{"FLUSHALL", "-NOPERM"},
			{"RANDOMKEY", "-NOPERM"},
			{"SELECT 1", "+OK"},
			{"GET app/x", "-NOPERM"},                     // another key of the ring
			{"CLIENT KILL TYPE normal SKIPME yes", ":0"}, // others come from the same address
			{"RESET", "+RESET"},
			{"GET app/x", "-NOAUTH"},
		}},
		{0, [][2]string{{"*3\r\n$3\r\nSET\r\n$1\r\nx\r\n$5000", "-ERR Protocol error: unauthenticated bulk length"}}},
		{1, [][2]string{
			{"set x 0 0 " + fmt.Sprint(len("web "+web)) + "\r\nweb " + web, "STORED"},
			{"get app/x", "VALUE app/x 0 1"},
			{"get other", `CLIENT_ERROR client "web" may read app/, news/ only`},
			{"set other 0 0 1\r\n1", "CLIENT_ERROR"},
			{"mg other v", "CLIENT_ERROR"},
			{"flush_all", "CLIENT_ERROR"},
		}},
		{0, [][2]string{{"AUTH " + all, "+OK"}, {"SLOWLOG GET", "-NOPERM"}, {"AUTH " + operator, "+OK"}, {"SLOWLOG GET 0", "*0"}}},
		{1, [][2]string{{"get app/x", "CLIENT_ERROR unauthenticated"}}},
		{1, [][2]string{{"set x 0 0 3\r\na b", "CLIENT_ERROR authentication failure"}}},
		{0, [][2]string{{"AUTH " + all, "+OK"}, {"DBSIZE", ":1"}, {"FLUSHALL", "+OK"}, {"DBSIZE", ":0"}}},
	} {
		conn, err := network.Dial(t.Context(), "tcp", p.Doors()[dialog.door].Addr)
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		in := bufio.NewReader(conn)
		for _, l := range dialog.lines {
			fmt.Fprintf(conn, "%s\r\n", l[0])
			got, err := in.ReadString('\n')
			if err != nil {
				t.Fatalf("%.60q: %v, want %q", l[0], err, l[1])
			}
			if !strings.HasPrefix(got, l[1]) {
				t.Errorf("%.60q: %q, want %q", l[0], got, l[1])
			}
			for range map[byte]int{'$': 1, 'V': 2}[got[0]] { // the data, and of memcached END
				_, _ = in.ReadString('\n')
			}
		}
		_ = conn.Close()
	}
}
