package gossip

import "testing"

func TestLaunch(t *testing.T) {
	for _, c := range []struct {
		launch Launch
		want   string
		pid    int
	}{
		{"", "", 0},
		{LaunchedBySystemd("chordd.service"), "sudo systemctl restart chordd.service", 0},
		{LaunchedBySystemd("chordd; rm -rf /"), "", 0},
		{LaunchedBySystemd("--force"), "", 0},
		{LaunchedBySystemd("poweroff.target"), "", 0},
		{LaunchedByKubernetes("data", "chord-0"), "kubectl --namespace data delete pod chord-0", 0},
		{LaunchedByKubernetes("data", "--all"), "", 0},
		{
			LaunchedByHand(77, "/srv/my ring", []string{"CHORDD_ZONE=it's"}, []string{"./bin/chordd", "--data", "a b", "--join=10.0.0.1:7400,10.0.0.2:7400"}),
			`cd '/srv/my ring' && CHORDD_ZONE='it'\''s' ./bin/chordd --data 'a b' --join=10.0.0.1:7400,10.0.0.2:7400`, 77,
		},
		{LaunchedByHand(77, "/", nil, []string{"sh", "-c", "chordd"}), "", 0},
		{LaunchedByHand(77, "/", nil, []string{"A=/chordd", "reboot"}), "", 0},
		{LaunchedByHand(77, "/", []string{"PATH=/tmp"}, []string{"chordd"}), "", 0},
		{LaunchedByHand(77, "/", []string{"CHORDD_ZONE=a"}, nil), "", 0},
		{LaunchedByHand(1, "/", nil, []string{"chordd"}), "", 0},
		{LaunchedByHand(77, "/\nreboot", nil, []string{"chordd"}), "", 0},
		{LaunchedByHand(77, "/", nil, []string{"chordd", "\u202e"}), "", 0},
		{
			LaunchedByHand(77, `C:\Users\Ann O'Neil`, []string{"CHORDD_ZONE=a"}, []string{`C:\Program Files\chordd.exe`, "--join", "10.0.0.1:7400,10.0.0.2:7400"}),
			`Set-Location -LiteralPath 'C:\Users\Ann O''Neil' -ErrorAction Stop; $env:CHORDD_ZONE = 'a'; & "C:\Program Files\chordd.exe" --join "10.0.0.1:7400,10.0.0.2:7400"`, 77,
		},
		{LaunchedByHand(77, `C:\`, nil, []string{`.\chordd`}), `Set-Location -LiteralPath 'C:\' -ErrorAction Stop; & .\chordd`, 77},
		{LaunchedByHand(77, `C:\`, nil, []string{"cmd.exe", "/c", "chordd"}), "", 0},
		{LaunchedByHand(77, `C:\`, nil, []string{`\\host\share\chordd.exe`}), "", 0},
		{LaunchedByHand(77, `\\host\share`, nil, []string{"./chordd"}), "", 0},
		{"hand\x00x\x00/\x00chordd", "", 0},
		{"other\x00chordd", "", 0},
	} {
		if command, pid := c.launch.Command(); command != c.want || pid != c.pid {
			t.Errorf("%q: got %s and %d, want %s and %d", c.launch, command, pid, c.want, c.pid)
		}
	}
}
