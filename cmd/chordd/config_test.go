package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/spf13/pflag"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
)

// TestConfig runs the scripts in testdata/config. Commands:
//
//	file        write the input to chord.yaml
//	env         set the environment to the lines of the input
//	run [rows=(NAME,...)]
//	            run chordd with the input as arguments; rows leaves only these settings of a table
func TestConfig(t *testing.T) {
	scripts, err := filepath.Abs("testdata/config")
	if err != nil {
		t.Fatal(err)
	}
	datadriven.Walk(t, scripts, func(t *testing.T, path string) {
		t.Chdir(t.TempDir())
		var environ []string
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "file":
				if err := os.WriteFile("chord.yaml", []byte(d.Input), 0o600); err != nil {
					t.Fatal(err)
				}
				return ""
			case "env":
				environ = strings.Fields(d.Input)
				return ""
			case "run":
				code, stdout, stderr := runForTest(t, environ, strings.Fields(d.Input)...)
				if d.HasArg("rows") {
					var rows []string
					for _, arg := range d.CmdArgs {
						rows = append(rows, arg.Vals...)
					}
					stdout = onlyRows(stdout, rows)
				}
				if code != cli.ExitOK {
					stderr += fmt.Sprintf("exit %d\n", code)
				}
				return withoutDefaultCache(stdout) + stderr
			}
			d.Fatalf(t, "unknown command %s", d.Cmd)
			return ""
		})
	})
}

// withoutDefaultCache replaces the one default that depends on the machine. A table keeps its alignment.
func withoutDefaultCache(output string) string {
	size := fmt.Sprint(host.DefaultConfig().CacheBytes)
	output = regexp.MustCompile(`(cache-bytes +)`+size+` +`).ReplaceAllString(output, "${1}MEMORY/16       ")
	return regexp.MustCompile(`(cache-bytes\D+)`+size).ReplaceAllString(output, "${1}MEMORY/16")
}

// runForTest runs a command that ends by itself.
func runForTest(t *testing.T, environ []string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errOut bytes.Buffer
	code = run(context.Background(), environment{args: args, environ: environ, stdout: &out, stderr: &errOut})
	return code, out.String(), errOut.String()
}

// onlyRows keeps the lines of a table that begin with one of the names, columns parted by a single tab.
func onlyRows(table string, names []string) string {
	var kept strings.Builder
	for line := range strings.Lines(table) {
		name, rest, _ := strings.Cut(strings.TrimRight(line, "\n"), "  ")
		if slices.Contains(names, name) {
			kept.WriteString(name + " = " + strings.Join(strings.Fields(rest), " ") + "\n")
		}
	}
	return kept.String()
}

// The YAML that "chordd config" prints is a configuration file that means the same.
func TestConfigYAMLRoundTrip(t *testing.T) {
	t.Chdir(t.TempDir())
	environ := []string{"CHORDD_JOIN=10.0.0.1:7400,dnssrv://_chord._tcp.chord.test,file:///etc/chord/members", "CHORDD_STOP_TIMEOUT=90s", "CHORDD_LEAVE_ON_STOP=true"}
	code, text, stderr := runForTest(t, environ, "config", "-o", "yaml", "--replicas", "5")
	if code != cli.ExitOK {
		t.Fatalf("exit %d: %s", code, stderr)
	}
	if err := os.WriteFile("chord.yaml", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	want := configValues(t, environ, "--replicas", "5")
	got := configValues(t, nil, "--config", "chord.yaml")
	for name, value := range want {
		if fmt.Sprint(got[name]) != fmt.Sprint(value) {
			t.Errorf("%s: got %v, want %v", name, got[name], value)
		}
	}
}

func configValues(t *testing.T, environ []string, args ...string) map[string]any {
	t.Helper()
	code, stdout, stderr := runForTest(t, environ, append([]string{"config", "-o", "json"}, args...)...)
	if code != cli.ExitOK {
		t.Fatalf("exit %d: %s", code, stderr)
	}
	var settings map[string]struct{ Value any }
	d := json.NewDecoder(strings.NewReader(stdout))
	d.UseNumber() // as it is written
	if err := d.Decode(&settings); err != nil {
		t.Fatal(err)
	}
	values := map[string]any{}
	for name, s := range settings {
		values[name] = s.Value
	}
	return values
}

// Every setting can be given by each of the three sources, under the name that follows from its flag's.
func TestEverySettingFromEverySource(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("password", []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	other := map[string]string{ // a valid value that is not the default
		"listen": "127.0.0.1:1", "advertise": "127.0.0.1:2", "join": "127.0.0.1:3", "bootstrap-expect": "1", "placement": "sha256", "data": "elsewhere",
		"store": "memory", "sync": "never", "replicas": "4", "write-quorum": "3", "read-quorum": "3", "successors": "7", "vnodes": "9",
		"max-key-bytes": "99", "max-value-bytes": "999", "admin": "off", "admin-names": "ring.example.com", "insecure": "true", "leave-on-stop": "true",
		"gossip": "127.0.0.1:4", "gossip-advertise": "127.0.0.1:5", "gossip-pace": "5s", "routing-peers": "12", "finger-base": "4", "finger-candidates": "3", "minority": "serve", "forget-dead": "9m0s", "grace": "11m0s", "catch-up": "12", "tombstone-grace": "8h0m0s", "repair-interval": "3m0s", "repair-rate": "65536", "scrub-interval": "1h0m0s", "cache-bytes": "65536", "max-memory": "2097152", "zone": "here", "stop-timeout": "7s", "log-level": "debug", "log-format": "json", "dev": "true", "dev-nodes": "6", "dev-servers": "7",
		"resp": "127.0.0.1:6", "resp-cluster": "127.0.0.1:8", "resp-single": "127.0.0.1:10", "resp-advertise": "127.0.0.1:9", "memcached": "127.0.0.1:7", "resp-timeout": "2s", "memcached-timeout": "3s", "allow-flush": "true", "tls": "on", "secret-file": "secret",
		"peer-to-peer": "true", "work-offline": "true", "stabilize-interval": "2s", "fix-fingers-interval": "3s",
		"resp-replica": "127.0.0.1:12", "resp-advertise-ports": "10=13", "hold-data-format": "8",
		"evict": "1=4GiB", "memcached-db": "1", "resp-password-file": "password", "resp-sentinel": "127.0.0.1:11", "resp-sentinel-name": "harbor=2", "tls-names": "redis.example.com",
	}
	for _, name := range newSettings().names() {
		value, ok := other[name]
		if !ok {
			t.Errorf("no value for the setting %s in this test", name)
			continue
		}
		extra := []string{}
		switch name {
		case "dev-nodes", "dev-servers", "allow-flush":
			extra = []string{"--dev"}
		case "resp-advertise", "resp-password-file":
			extra = []string{"--resp", "127.0.0.1:6"}
		case "resp-replica":
			extra = []string{"--resp-single", "127.0.0.1:10", "--resp-sentinel", "127.0.0.1:11"}
		case "resp-sentinel", "resp-advertise-ports":
			extra = []string{"--resp-single", "127.0.0.1:10"}
		case "resp-sentinel-name":
			extra = []string{"--dev"}
		case "memcached-db":
			extra = []string{"--memcached", "127.0.0.1:7"}
		case "work-offline":
			extra = []string{"--peer-to-peer"}
		case "max-memory":
			extra = []string{"--store", "memory"}
		}
		if err := os.WriteFile("chord.yaml", []byte(name+": "+value+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		variable := "CHORDD_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) + "=" + value
		for source, values := range map[string]map[string]any{
			"flag":        configValues(t, nil, append(extra, "--"+name+"="+value)...),
			"environment": configValues(t, []string{variable}, extra...),
			"file":        configValues(t, nil, append(extra, "--config", "chord.yaml")...),
		} {
			if got := strings.Trim(fmt.Sprint(values[settingOf(name)]), "[]"); got != value {
				t.Errorf("%s from %s: got %s, want %s", name, source, got, value)
			}
		}
	}
}

// An explicit setting overrides --peer-to-peer, even if it has the usual default value or comes from a weaker source.
func TestPeerToPeerOnlyChangesDefaults(t *testing.T) {
	for _, c := range []struct{ environ, flags, want string }{
		{"", "", "3 2m0s 0s false"},
		{"", "--peer-to-peer", "5 0s 10s true"},
		{"", "--peer-to-peer --dev", "5 0s 10s false"},
		{"CHORDD_PEER_TO_PEER=true", "--replicas=3 --forget-dead=0", "3 0s 0s true"},
		{"CHORDD_GRACE=2m CHORDD_LEAVE_ON_STOP=false", "--peer-to-peer", "5 2m0s 10s false"},
	} {
		v := configValues(t, strings.Fields(c.environ), strings.Fields(c.flags)...)
		if got := fmt.Sprintf("%v %v %v %v", v[flagReplicas], v[flagGrace], v[flagForgetDead], v[flagLeave]); got != c.want {
			t.Errorf("%s chordd %s: got %s, want %s", c.environ, c.flags, got, c.want)
		}
	}
}

// Both names are one setting, so a flag overrides the environment whichever name each of them uses.
func TestDevServersIsDevNodes(t *testing.T) {
	for flag, variable := range map[string]string{"--dev-servers=3": "CHORDD_DEV_NODES=4", "--dev-nodes=3": "CHORDD_DEV_SERVERS=4"} {
		if got := fmt.Sprint(configValues(t, []string{variable}, "--dev", flag)["dev-nodes"]); got != "3" {
			t.Errorf("%s with %s: got %s servers, want 3", flag, variable, got)
		}
	}
}

func TestVersion(t *testing.T) {
	code, stdout, stderr := runForTest(t, nil, "version", "-o", "json")
	var got build
	if err := json.Unmarshal([]byte(stdout), &got); err != nil || code != cli.ExitOK {
		t.Fatalf("exit %d, %v: %s%s", code, err, stdout, stderr)
	}
	if got != version() || got.Protocol != "chord.v1" || !strings.HasPrefix(got.Go, "go1.") {
		t.Errorf("got %+v", got)
	}
	_, text, _ := runForTest(t, nil, "version")
	if _, flag, _ := runForTest(t, nil, "--version"); text != flag {
		t.Errorf("chordd version: %q, chordd --version: %q, want the same", text, flag)
	}
}

func TestCompletion(t *testing.T) {
	for _, test := range []struct {
		args []string
		want []string
	}{
		{[]string{"--store", ""}, []string{"pebble", "memory"}},
		{[]string{"--write-"}, []string{"--write-quorum"}},
		{[]string{"config", "--output", ""}, []string{"table", "json", "yaml"}},
	} {
		_, stdout, _ := runForTest(t, nil, append([]string{"__complete"}, test.args...)...)
		for _, want := range test.want {
			if !strings.Contains(stdout, want) {
				t.Errorf("completion of %q: got %q, want %s in it", test.args, stdout, want)
			}
		}
	}
	if code, stdout, _ := runForTest(t, nil, "completion", "bash"); code != cli.ExitOK || !strings.Contains(stdout, "chordd") {
		t.Errorf("no bash completion: exit %d", code)
	}
}

// A tombstone grace period from any source is used as it is, even if it equals the default.
func TestExplicitTombstoneGraceIsFixed(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("chord.yaml", []byte("tombstone-grace: 5m\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args, environ []string
		want          bool
	}{
		{want: false},
		{args: []string{"--tombstone-grace", "5m"}, want: true},
		{args: []string{"--config", "chord.yaml"}, want: true},
		{environ: []string{"CHORDD_TOMBSTONE_GRACE=5m"}, want: true},
	} {
		s := newSettings()
		if err := s.flags.Parse(c.args); err != nil {
			t.Fatal(err)
		}
		if err := s.load(c.environ); err != nil {
			t.Fatal(err)
		}
		if got := s.cfg.FixedTombstoneGrace; got != c.want {
			t.Errorf("%v %v: fixed = %v, want %v", c.args, c.environ, got, c.want)
		}
	}
}

// Only an explicit false keeps an in-memory server from handing off its data, also in the output of "chordd config".
func TestExplicitLeaveOnStop(t *testing.T) {
	t.Chdir(t.TempDir())
	for value, want := range map[string]bool{"": false, "true": false, "false": true} {
		s, again := newSettings(), newSettings()
		if err := s.load([]string{"CHORDD_STORE=memory", "CHORDD_LEAVE_ON_STOP=" + value}); err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		if err := s.print(environment{stdout: &text}.page(), "yaml"); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile("chord.yaml", []byte(text.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := again.load([]string{"CHORDD_CONFIG=chord.yaml"}); err != nil {
			t.Fatal(err)
		}
		if s.cfg.StayOnStop != want || again.cfg.StayOnStop != want {
			t.Errorf("%q: StayOnStop is %v, and %v from the printed file; want %v", value, s.cfg.StayOnStop, again.cfg.StayOnStop, want)
		}
	}
}

// --help fits on two screens and shows how to start a peer. --help-all has the rest.
func TestHelpIsShort(t *testing.T) {
	help := func(flag string) string {
		var out strings.Builder
		if code := run(t.Context(), environment{args: []string{flag}, stdout: &out, stderr: &out}); code != cli.ExitOK {
			t.Fatalf("exit code %d: %s", code, &out)
		}
		return out.String()
	}
	short, all := help("--help"), help("--help-all")
	if lines := strings.Count(short, "\n"); lines > 100 || !strings.Contains(short, "  chordd --peer-to-peer") {
		t.Errorf("got %d lines, want at most 100 with an example for peers:\n%s", lines, short)
	}
	newFlags(new(Config), new(string)).VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && !strings.Contains(all, "\n  --"+f.Name) {
			t.Errorf("--help-all lacks --%s", f.Name)
		}
	})
}

func TestConfigFileLimits(t *testing.T) {
	if _, problems := parseFile([]byte("join: "+strings.Repeat("[", 1000)), nil); len(problems) != 1 || !strings.Contains(problems[0].message, "nested deeper") {
		t.Errorf("got %+v, want the limit of nesting", problems)
	}
	text := []byte("{" + strings.Repeat("a: 1, ", 900) + "}")
	err := &configError{fileErrors("chord.yaml", text, slices.Repeat([]fileProblem{{1, 3000, "wrong"}}, 900))}
	if got := err.Error(); !strings.HasPrefix(got, "900 problems") || len(got) > 10_000 {
		t.Errorf("got %d bytes, want a short error that counts all problems: %.300s", len(got), got)
	}
}
