package main

import (
	"bytes"
	"io"
	stdlog "log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"golang.org/x/term"
	"google.golang.org/grpc/grpclog"

	"github.com/chordkv/chord/internal/cli"
)

// shortTombstoneGrace is how long a client may repeat a write.
const shortTombstoneGrace = time.Minute

// logger returns the logger for these settings, after it has logged what is dubious about them.
func (s *settings) logger(env environment) zerolog.Logger {
	log := newLogger(s.cfg, env.stderr, env.environ)
	for _, w := range s.warnings {
		log.Warn().Msg(w)
	}
	if s.cfg.Insecure {
		log.Warn().Msg("--insecure: anyone who can reach this server can read and modify all data")
	}
	if g := s.cfg.TombstoneGrace; g > 0 && g < shortTombstoneGrace {
		log.Warn().Msgf("--tombstone-grace %v is too short to be safe: servers forget a delete after that time, so a late retry of an earlier write could bring the deleted key back; set it to several minutes", g)
	}
	return log
}

// newLogger returns the logger of a process on w, standard error.
func newLogger(cfg Config, w io.Writer, environ []string) zerolog.Logger {
	level, err := zerolog.ParseLevel(cfg.LogLevel)
	if err != nil {
		panic(err) // the flag takes zerolog's names only
	}
	_, terminal := terminalOf(w)
	on := func(w io.Writer) zerolog.Logger {
		if cfg.LogFormat == "console" || cfg.LogFormat == "auto" && terminal {
			w = zerolog.ConsoleWriter{Out: w, TimeFormat: time.TimeOnly, NoColor: !terminal || noColor(environ)}
		}
		// A process logs from many goroutines; a ConsoleWriter needs the lock, a Spool does no harm with it.
		return zerolog.New(zerolog.SyncWriter(w)).With().Timestamp().Logger()
	}
	if spool, ok := w.(*spool); ok {
		spool.Notice = func(lines int) []byte {
			var b bytes.Buffer
			log := on(&b)
			log.Warn().Int("lines", lines).Msg("some log lines were dropped because the terminal or program that reads standard error could not keep up")
			return b.Bytes()
		}
	}
	return on(w).Level(level)
}

// linesDropped is of the log, which all processes of --dev share.
var linesDropped = prometheus.NewCounter(prometheus.CounterOpts{
	Name: "chord_log_lines_dropped_total", Help: "Number of log lines that were dropped because the terminal or program that reads standard error could not keep up.",
})

// spool is standard error, and knows what that is.
type spool struct {
	*cli.Spool
	file *os.File
}

// spoolOf returns a stream for the log and all else that this program has to say while it serves, also from within
// libraries, that nobody need read.
func spoolOf(file *os.File) *spool {
	s := &spool{cli.NewSpool(file), file}
	s.Dropped = linesDropped.Inc
	stdlog.SetOutput(s) // of net/http
	if os.Getenv("GRPC_GO_LOG_SEVERITY_LEVEL") == "" {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, s)) // errors only, as without
	}
	return s
}

// terminalOf returns the terminal that a stream is, if it is one.
func terminalOf(w io.Writer) (*os.File, bool) {
	if o, ok := w.(*cli.Output); ok {
		w = o.Writer
	}
	if s, ok := w.(*spool); ok {
		w = s.file
	}
	file, ok := w.(*os.File)
	return file, ok && term.IsTerminal(int(file.Fd()))
}

// noColor reports whether the user asked for no colors (https://no-color.org).
func noColor(environ []string) bool {
	return slices.ContainsFunc(environ, func(e string) bool { return strings.HasPrefix(e, "NO_COLOR=") && e != "NO_COLOR=" })
}
