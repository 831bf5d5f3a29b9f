package store

import (
	"fmt"

	"github.com/chordkv/chord/ring"
)

// SetServerID durably replaces a provisional server ID with the ID that the server has chosen. It fails if the present
// ID is not provisional, or if the server belongs to a ring.
func (d *Dir) SetServerID(chosen ring.ServerID) error {
	if _, member := d.Cluster(); member || !ring.ServerID(d.Identity().Process).Provisional() {
		return fmt.Errorf("data directory %s: the server ID %v is final", d.path, d.Identity())
	}
	return d.update(func(id *identity) { id.Process = hexID(chosen) })
}
