package doctor

import (
	"testing"

	"github.com/chordkv/chord/internal/input/shell"
)

// Commands for a server on Windows are in PowerShell, wherever doctor runs.
func TestStepsOnWindows(t *testing.T) {
	const start = `Set-Location -LiteralPath 'C:\a & b' -ErrorAction Stop; $env:CHORDD_ZONE = ' & x --data y'; & "C:\Program Files\chordd.exe"`
	for _, c := range []struct {
		flags []string
		data  string
	}{
		{nil, ""},
		{[]string{"--zone", "a --data b"}, ""},
		{[]string{"--peer-to-peer", "--data", `D:\my data`, "--join", "a:1"}, ` --data "D:\my data"`},
		{[]string{`--data=D:\data`, "--peer-to-peer"}, ` --data=D:\data`},
		{[]string{`--data=D:\my data`}, ` "--data=D:\my data"`},
		{[]string{`--data=$it's; x`}, ` '--data=$it''s; x'`},
	} {
		command := shell.PowerShell.Start(`C:\a & b`, []string{"CHORDD_ZONE= & x --data y"}, append([]string{`C:\Program Files\chordd.exe`}, c.flags...))
		p := &Process{Addr: "10.0.0.1:7400", Hangs: true, Run: Run{Command: command, PID: 77}}
		if got, want := p.tokenCommand(), start+" token"+c.data; got != want {
			t.Errorf("%q:\ngot  %s\nwant %s", c.flags, got, want)
		}
		if got, want := p.restart("it").Command, "Stop-Process -Force -Id 77; Start-Sleep 1; "+command; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestTokenCommandOfPeer(t *testing.T) {
	for started, want := range map[string]string{
		"":                                      "chordd token",
		"cd '/home/a b' && chordd --join a:1":   "cd '/home/a b' && chordd token",
		"cd /home/a && chordd --data ring":      "chordd token --data /home/a/ring",
		"sudo systemctl restart chordd.service": "sudo chordd token",
	} {
		p := &Process{Run: Run{Command: started}, Settings: map[string]string{"peer-to-peer": "true"}}
		if got := p.tokenCommand(); got != want {
			t.Errorf("%q: got %q, want %q", started, got, want)
		}
	}
}
