package typed_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/input/typed"
)

func TestDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"30s": 30 * time.Second, "0": 0, "1d": day, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "2w": 14 * day, "-1d": -day,
		"5 min": 5 * time.Minute, "1h 30m": 90 * time.Minute, "90sec": 90 * time.Second, "1 day": day, "106751d": 106751 * day,
	} {
		if got, err := typed.Duration(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "30", "d", "1M", "1x", "1d-2h", "106752d", "15251w2d", "1.2.3s", "soon"} {
		if got, err := typed.Duration(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func TestBytes(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "1048576": 1 << 20, "64MB": 64_000_000, "64m": 64_000_000, "512Mi": 512 << 20, "512MiB": 512 << 20, "1.5GB": 1_500_000_000,
		"1 gib": 1 << 30, "10kB": 10_000, "100B": 100, "0.5Ki": 512, "7Pi": 7 << 50,
	} {
		if got, err := typed.Bytes(text); err != nil || got != want {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MB", "64 apples", "0.3B", "1i", "64iB", "-1MB", "1,000", "10000Pi", "1.0001kB1"} {
		if got, err := typed.Bytes(text); err == nil {
			t.Errorf("%q: got %d, want an error", text, got)
		}
	}
}
