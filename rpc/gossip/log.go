package gossip

import (
	"bytes"
	"log"
	"regexp"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/contract/lateness"
)

// memberlist's log is rate-limited, because it logs every malformed packet that anyone sends.
const (
	logBurst  = 20
	logPeriod = 10 * time.Second
)

// newLog returns the logger for memberlist. Its lines are put into zerolog with the level that they begin with, until
// ended is closed: what memberlist is at then fails because it was cut off, which is nothing to report. Members have
// their addresses in them, which address knows: their names say nothing to people.
func newLog(to zerolog.Logger, ended <-chan struct{}, address func(name string) string) *log.Logger {
	return log.New(logWriter{to.Sample(&zerolog.BurstSampler{Burst: logBurst, Period: logPeriod}), ended, address}, "", 0)
}

// unlessLate drops the warning with which memberlist blames the network for a missed probe, while servers run late.
type unlessLate struct{ listener *Listener }

// Run implements zerolog.Hook.
func (u unlessLate) Run(e *zerolog.Event, _ zerolog.Level, message string) {
	if strings.HasSuffix(message, "network may be misconfigured") && u.listener.signal().Grace(lateness.AnyPeer) > 0 {
		e.Discard()
	}
}

type logWriter struct {
	log     zerolog.Logger
	ended   <-chan struct{}
	address func(name string) string // the name itself if it is not known
}

// memberNames matches what Member.name returns.
var memberNames = regexp.MustCompile(`\b[0-9a-f]{32}\b`)

// logLevels are the marks with which memberlist begins a line.
var logLevels = []struct {
	mark  string
	level zerolog.Level
}{
	{"[DEBUG] ", zerolog.DebugLevel},
	{"[INFO] ", zerolog.InfoLevel},
	{"[WARN] ", zerolog.WarnLevel},
	{"[ERR] ", zerolog.ErrorLevel},
	{"[ERROR] ", zerolog.ErrorLevel},
}

// Write implements io.Writer; it is called once a line.
func (w logWriter) Write(line []byte) (int, error) {
	select {
	case <-w.ended:
		return len(line), nil
	default:
	}
	level, text := zerolog.WarnLevel, bytes.TrimSpace(line) // a line without a mark complains too
	for _, l := range logLevels {
		if rest, ok := bytes.CutPrefix(text, []byte(l.mark)); ok {
			level, text = l.level, rest
			break
		}
	}
	w.log.WithLevel(level).Msg(memberNames.ReplaceAllStringFunc(string(bytes.TrimPrefix(text, []byte("memberlist: "))), w.address))
	return len(line), nil
}
