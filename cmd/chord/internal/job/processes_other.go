//go:build unix && !linux && !darwin

package job

import "errors"

func adoptOrphans() {}

// processes fails, so only the command's own process group is killed, and the user is told.
func processes() (map[int]process, error) { return nil, errors.ErrUnsupported }
