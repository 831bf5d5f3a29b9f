package costs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// File is the result of one measurement.
type File struct {
	// The ring that was measured.
	Version     string        `json:"version"`
	Servers     int           `json:"servers"`
	Replicas    int           `json:"replicas"`
	WriteQuorum int           `json:"write_quorum"`
	ReadQuorum  int           `json:"read_quorum"`
	VNodes      int           `json:"vnodes"`
	Successors  int           `json:"successors"`
	Store       string        `json:"store"`       // pebble or memory
	Cores       int           `json:"cores"`       // of the smallest server
	SpaceBytes  int64         `json:"space_bytes"` // disk or memory that the smallest server has for records
	GossipPace  time.Duration `json:"gossip_pace_ns"`
	RoundTrip   time.Duration `json:"round_trip_ns"`
	SyncLatency time.Duration `json:"sync_latency_ns"`

	// The load that was applied.
	Clients     int    `json:"clients"`
	Consistency string `json:"consistency"`
	KeyBytes    int    `json:"key_bytes"`

	Sizes []Size `json:"sizes"` // by ascending value size
}

// Size holds the costs for values of one size.
type Size struct {
	ValueBytes  int       `json:"value_bytes"`
	Keys        int       `json:"keys"`         // how many keys were written
	RecordBytes float64   `json:"record_bytes"` // disk or memory that one replica of a key takes
	Put         Operation `json:"put"`
	Get         Operation `json:"get"`
}

// Operation is what one operation costs all servers together.
type Operation struct {
	CPU float64 `json:"cpu_us"` // microseconds, with File.Clients concurrent clients
	// UnbatchedCPU is the same with a single client, whose operations cannot share messages and disk syncs.
	UnbatchedCPU float64 `json:"unbatched_cpu_us"`
	SentBytes    float64 `json:"sent_bytes"`
}

// Parse decodes and validates a file.
func Parse(text []byte) (*File, error) {
	var f File
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&f); err != nil {
		return nil, err
	}
	if err := f.Validate(); err != nil {
		return nil, err
	}
	return &f, nil
}

// Validate returns an error if the file lacks a figure that a plan needs.
func (f *File) Validate() error {
	switch {
	case min(f.Servers, f.Replicas, f.WriteQuorum, f.ReadQuorum, f.VNodes, f.Successors, f.Cores) < 1 || f.SpaceBytes < 1:
		return errors.New("servers, replicas, write_quorum, read_quorum, vnodes, successors, cores and space_bytes must be positive")
	case len(f.Sizes) < 2:
		return errors.New("sizes must have at least two entries")
	}
	for i, s := range f.Sizes {
		if i > 0 && s.ValueBytes <= f.Sizes[i-1].ValueBytes {
			return errors.New("sizes must be in ascending order of value_bytes")
		}
		if min(s.RecordBytes, s.Put.least(), s.Get.least()) <= 0 {
			return fmt.Errorf("all costs for %d-byte values must be positive", s.ValueBytes)
		}
	}
	return nil
}

func (o Operation) least() float64 { return min(o.CPU, o.UnbatchedCPU, o.SentBytes) }

// At returns the costs for values of any size, and reports whether that size is within the measured ones. Between two
// measured sizes, costs are linear. Smaller values get the costs of the smallest size. Larger values follow the line
// through the two largest sizes, but never cost less than the largest size.
func (f *File) At(valueBytes int) (s Size, within bool) {
	i := 1
	for i < len(f.Sizes)-1 && f.Sizes[i].ValueBytes < valueBytes {
		i++
	}
	low, high := f.Sizes[i-1], f.Sizes[i]
	t := float64(valueBytes-low.ValueBytes) / float64(high.ValueBytes-low.ValueBytes)
	line := func(a, b float64) float64 {
		if t > 1 {
			return max(b, a+t*(b-a))
		}
		return a + max(t, 0)*(b-a)
	}
	operation := func(a, b Operation) Operation {
		return Operation{line(a.CPU, b.CPU), line(a.UnbatchedCPU, b.UnbatchedCPU), line(a.SentBytes, b.SentBytes)}
	}
	return Size{
		ValueBytes: valueBytes, RecordBytes: line(low.RecordBytes, high.RecordBytes),
		Put: operation(low.Put, high.Put), Get: operation(low.Get, high.Get),
	}, t >= 0 && t <= 1
}
