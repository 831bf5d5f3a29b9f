package program

import "github.com/chordkv/chord/internal/redis"

// attemptStream runs an [Attempt] or a [Check] of XREAD or XREADGROUP. The arguments name one stream.
func (b *batch) attemptStream(w *redis.Reply, cmd *redis.Command, s *Step) error {
	r, err := cmd.ParseStreamRead(s.Args)
	if err != nil {
		return err
	}
	v, err := b.value(r.Keys[0])
	if err != nil {
		return err
	}
	if s.Kind == Check {
		r.Check(v, w)
	} else {
		r.Resume(v, w)
	}
	return nil
}
