package main

import (
	"time"

	"github.com/chordkv/chord/internal/cli"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// selfCheckText summarizes the responses that a server has checked for consistency. Wrong responses do not make it
// unhealthy, because they usually come from other servers.
func selfCheckText(st cli.Style, c *chordv1.CheckStatus) string {
	text := "no responses checked since startup"
	if c.GetAnswers() > 0 {
		text = cli.GroupDigits(int64(c.GetAnswers())) + " responses checked on " + cli.Plural(int64(c.GetKeys()), "key")
	}
	files := uint64(len(c.GetLatest())) // also from before it was started
	switch wrong := cli.GroupDigits(int64(max(c.GetWrong(), files))); {
	case files > 0:
		text += ", " + st.Red(wrong+` wrong: run "chord doctor"`)
	case c.GetWrong() > 0:
		text += ", " + wrong + " wrong since startup"
	case c.GetAnswers() > 0:
		text += ", none wrong"
	}
	if c.GetOff() != "" {
		text += "; this server's responses are not checked: " + c.GetOff()
	}
	return text
}

type checkJSON struct {
	Answers uint64      `json:"answers"` // checked since the process was started, of the whole ring
	Keys    uint64      `json:"keys"`    // that have these answers, now
	Wrong   uint64      `json:"wrong"`
	Latest  []wrongJSON `json:"latest"`        // until their files are removed
	Missed  uint32      `json:"missed"`        // drills in a row that nobody has noticed
	Off     string      `json:"off,omitempty"` // why its own answers are not checked
}

type wrongJSON struct {
	At   string `json:"at"` // RFC 3339
	Addr string `json:"addr"`
	Rule string `json:"rule"` // back, between, nowhere or twice
	File string `json:"file"` // on the machine of the process that tells
}

func checkResult(c *chordv1.CheckStatus) *checkJSON {
	if c == nil {
		return nil
	}
	out := &checkJSON{Answers: c.GetAnswers(), Keys: c.GetKeys(), Wrong: c.GetWrong(), Latest: []wrongJSON{}, Missed: c.GetMissed(), Off: c.GetOff()}
	for _, w := range c.GetLatest() {
		out.Latest = append(out.Latest, wrongJSON{time.UnixMilli(w.GetAtMs()).UTC().Format(time.RFC3339), w.GetAddr(), w.GetRule(), w.GetFile()})
	}
	return out
}
