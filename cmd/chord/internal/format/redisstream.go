package format

import (
	"encoding/base64"
	"fmt"
	"unicode/utf8"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/chordkv/chord/internal/redis/stream"
)

// exportedStream is a stream in an export. Its texts are either all plain or all base64. IDs are always plain, and
// times are Unix milliseconds.
type exportedStream struct {
	Entries    []entryJSON `json:"entries"`
	Last       *jsonID     `json:"last_id"`        // defaults to the ID of the last entry
	MaxDeleted jsonID      `json:"max_deleted_id"` // defaults to 0-0
	Added      *int64      `json:"entries_added"`  // defaults to the number of entries
	Groups     []groupJSON `json:"groups"`
}

type entryJSON struct {
	ID     jsonID           `json:"id"`
	Fields []jsontext.Value `json:"fields"` // alternating names and values, because names may repeat
}

type groupJSON struct {
	Name          jsontext.Value `json:"name"`
	LastDelivered jsonID         `json:"last_delivered_id"`
	EntriesRead   *int64         `json:"entries_read"` // null if unknown
	Consumers     []consumerJSON `json:"consumers"`
	Pending       []pendingJSON  `json:"pending"`
}

type consumerJSON struct {
	Name jsontext.Value `json:"name"`
	Seen int64          `json:"seen_time"`
	// Active is omitted if it equals Seen.
	Active *int64 `json:"active_time,omitzero"`
}

type pendingJSON struct {
	ID         jsonID         `json:"id"`
	Consumer   jsontext.Value `json:"consumer"`
	Delivered  int64          `json:"delivery_time"`
	Deliveries int64          `json:"delivery_count"`
}

type jsonID stream.ID

func (id jsonID) MarshalText() ([]byte, error) { return stream.ID(id).Append(nil), nil }

func (id *jsonID) UnmarshalText(text []byte) error {
	parsed, ok := stream.ParseID(text, 0)
	if !ok {
		return fmt.Errorf("%q is not a valid stream ID", text)
	}
	*id = jsonID(parsed)
	return nil
}

// encodeStream is CollectionJSON for a stream.
func encodeStream(value []byte, indent bool) (text []byte, encoded bool) {
	s, ok := stream.Decode(value)
	if !ok {
		return nil, false
	}
	j := streamToJSON(s, func(b []byte) []byte {
		encoded = encoded || !utf8.Valid(b)
		return b
	})
	if encoded {
		j = streamToJSON(s, func(b []byte) []byte { return base64.StdEncoding.AppendEncode(nil, b) })
	}
	var options []json.Options
	if indent {
		options = append(options, jsontext.WithIndent("  "))
	}
	text, err := json.Marshal(j, options...)
	if err != nil {
		return nil, false
	}
	return text, encoded
}

func streamToJSON(s *stream.Snapshot, encode func([]byte) []byte) *exportedStream {
	quote := func(b []byte) jsontext.Value {
		quoted, _ := jsontext.AppendQuote(nil, encode(b)) // the caller discards the result if a text is not UTF-8
		return quoted
	}
	j := &exportedStream{Last: (*jsonID)(&s.Last), MaxDeleted: jsonID(s.MaxDeleted), Added: &s.Added}
	for _, e := range s.Entries {
		fields := make([]jsontext.Value, len(e.Fields))
		for i, field := range e.Fields {
			fields[i] = quote(field)
		}
		j.Entries = append(j.Entries, entryJSON{jsonID(e.ID), fields})
	}
	for _, g := range s.Groups {
		group := groupJSON{Name: quote(g.Name), LastDelivered: jsonID(g.LastDelivered)}
		if g.EntriesRead != stream.UnknownCount {
			group.EntriesRead = &g.EntriesRead
		}
		for _, c := range g.Consumers {
			consumer := consumerJSON{Name: quote(c.Name), Seen: c.Seen}
			if c.Active != c.Seen {
				consumer.Active = &c.Active
			}
			group.Consumers = append(group.Consumers, consumer)
		}
		for _, p := range g.Pending {
			group.Pending = append(group.Pending, pendingJSON{jsonID(p.ID), quote(p.Consumer), p.Delivered, p.Deliveries})
		}
		j.Groups = append(j.Groups, group)
	}
	return j
}

// parseStream is parseCollection for a stream.
func parseStream(v jsontext.Value, text func(name string, v jsontext.Value) ([]byte, error)) ([]byte, error) {
	var j exportedStream
	err := json.Unmarshal(v, &j, json.RejectUnknownMembers(true))
	if err != nil {
		return nil, fmt.Errorf("invalid stream: %w", err)
	}
	unquote := func(name string, v jsontext.Value) (b []byte) {
		if v == nil && err == nil {
			err = fmt.Errorf("%s is missing", name)
		} else if err == nil {
			b, err = text(name, v)
		}
		return b
	}
	s := stream.Snapshot{MaxDeleted: stream.ID(j.MaxDeleted), Added: int64(len(j.Entries))}
	for _, e := range j.Entries {
		fields := make([][]byte, len(e.Fields))
		for i, field := range e.Fields {
			fields[i] = unquote("a field", field)
		}
		s.Last = stream.ID(e.ID)
		s.Entries = append(s.Entries, stream.Entry{ID: s.Last, Fields: fields})
	}
	if j.Last != nil {
		s.Last = stream.ID(*j.Last)
	}
	if j.Added != nil {
		s.Added = *j.Added
	}
	for _, g := range j.Groups {
		group := stream.GroupSnapshot{Name: unquote("the name of a group", g.Name)}
		group.LastDelivered, group.EntriesRead = stream.ID(g.LastDelivered), stream.UnknownCount
		if g.EntriesRead != nil {
			group.EntriesRead = *g.EntriesRead
		}
		for _, c := range g.Consumers {
			consumer := stream.Consumer{Name: unquote("the name of a consumer", c.Name), Seen: c.Seen, Active: c.Seen}
			if c.Active != nil {
				consumer.Active = *c.Active
			}
			group.Consumers = append(group.Consumers, consumer)
		}
		for _, p := range g.Pending {
			consumer := unquote("the consumer of a pending entry", p.Consumer)
			group.Pending = append(group.Pending, stream.Pending{ID: stream.ID(p.ID), Consumer: consumer, Delivered: p.Delivered, Deliveries: p.Deliveries})
		}
		s.Groups = append(s.Groups, group)
	}
	if err != nil {
		return nil, err
	}
	return s.Encode()
}
