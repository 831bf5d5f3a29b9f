package chord

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"

	"github.com/rs/zerolog"
)

// Slog adapts a slog.Logger for use as Config.Log. The returned logger writes to l.
func Slog(l *slog.Logger) zerolog.Logger { return zerolog.New(slogWriter{l}) }

// slogWriter takes the lines of a zerolog.Logger, each a JSON object.
type slogWriter struct{ to *slog.Logger }

var _ zerolog.LevelWriter = slogWriter{}

// Write implements io.Writer.
func (w slogWriter) Write(line []byte) (int, error) { return w.WriteLevel(zerolog.InfoLevel, line) }

// WriteLevel implements zerolog.LevelWriter.
func (w slogWriter) WriteLevel(level zerolog.Level, line []byte) (int, error) {
	to := slog.Level(4 * (int(level) - int(zerolog.InfoLevel))) // both have four, in this order
	if !w.to.Enabled(context.Background(), to) {
		return len(line), nil
	}
	var fields map[string]any
	if err := json.Unmarshal(line, &fields); err != nil {
		return 0, err
	}
	message, _ := fields[zerolog.MessageFieldName].(string)
	delete(fields, zerolog.MessageFieldName)
	delete(fields, zerolog.LevelFieldName)
	attrs := make([]slog.Attr, 0, len(fields))
	for name, value := range fields {
		attrs = append(attrs, slog.Any(name, value))
	}
	slices.SortFunc(attrs, func(a, b slog.Attr) int { return strings.Compare(a.Key, b.Key) })
	w.to.LogAttrs(context.Background(), to, message, attrs...)
	return len(line), nil
}
