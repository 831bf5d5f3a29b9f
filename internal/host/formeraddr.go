package host

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
)

// formerAddrName is the file in the data directory that holds the address at which the server last entered its ring.
// A copy of a lone server looks for its original there. A server that has lost its promises and has moved tells the
// others which missing server it is. The file is only a hint, so a missing or corrupt one counts as empty.
const formerAddrName = "last-address"

func encodeFormerAddr(addr string) string {
	return fmt.Sprintf("%s\n%08x\n", addr, crc32.ChecksumIEEE([]byte(addr)))
}

// formerAddr returns the address in that file, or "" if it is unknown. The server must have a data directory.
func (m *member) formerAddr() string { return readFormerAddr(m.cfg.Data) }

func readFormerAddr(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, formerAddrName))
	if addr, _, _ := strings.Cut(string(text), "\n"); encodeFormerAddr(addr) == string(text) {
		return addr
	}
	return ""
}

// saveAddr updates the file after the server has entered its ring.
func (m *member) saveAddr() {
	if m.data.dir == nil || m.formerAddr() == m.local.Addr {
		return
	}
	if err := m.data.keep(formerAddrName, []byte(encodeFormerAddr(m.local.Addr))); err != nil {
		m.log.Warn().Err(err).Msg("cannot save this server's address")
	}
}
