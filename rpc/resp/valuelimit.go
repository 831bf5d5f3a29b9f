package resp

import (
	"errors"
	"fmt"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/request"
)

// maxValue returns the current size limit for a value, which rises when the ring switches to data format 9.
func (d *Door) maxValue() int {
	if d.format == nil {
		return d.cfg.MaxValue
	}
	return d.format.Limits().Accepted(d.format.Step()).Value
}

// parseFailure returns the reply for an error of the parser. The usual reply to a large argument names only a flag, so
// parseFailure adds the reason if the limit is below that flag.
func (s *session) parseFailure(err error) redis.Error {
	reply := failureOf(err)
	if s.door.format == nil || !errors.Is(err, request.ErrTooLarge) {
		return reply
	}
	if why := s.door.format.Limits().Why(s.parser.MaxBulk); why != "" {
		reply += redis.Error(fmt.Sprintf(", and is at most %d bytes%s", s.parser.MaxBulk, why))
	}
	return reply
}
