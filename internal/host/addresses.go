package host

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/node"
)

// addressesName is the file in the data directory that holds the last known IP addresses of the peers' host names, so
// that a server can restart while DNS is down. It is only a cache.
const addressesName = "addresses.json"

// savedAddresses returns the content of that file, or nil if it cannot be read.
func (m *member) savedAddresses() []byte {
	text, _ := os.ReadFile(filepath.Join(m.cfg.Data, addressesName))
	return text
}

// recallAddresses loads the addresses that an earlier run has saved.
func (m *member) recallAddresses() {
	if m.data.dir == nil {
		return
	}
	var saved map[string][]net.IPAddr
	if err := json.Unmarshal(m.savedAddresses(), &saved); err != nil {
		return
	}
	for host, ips := range saved {
		network.Recall(host, slices.DeleteFunc(ips, func(ip net.IPAddr) bool { return ip.IP == nil }))
	}
}

// saveAddresses saves the IP addresses of the given peers and of this server, if they have changed.
func (m *member) saveAddresses(peers []string) error {
	known := make(map[string][]net.IPAddr)
	for _, addr := range append(slices.Clip(peers), m.local.Addr, m.local.GossipAddr) {
		host := network.NameOf(addr)
		if ips, _ := network.LastKnown(host); ips != nil {
			known[host] = ips
		}
	}
	if len(known) == 0 {
		return nil
	}
	text, err := json.Marshal(known)
	if err != nil {
		return err
	}
	m.savingAddresses.Lock()
	defer m.savingAddresses.Unlock()
	if bytes.Equal(text, m.savedAddresses()) {
		return nil
	}
	return m.data.keep(addressesName, text)
}

// excuseStaleAddress makes another ring at a seed's last known address count as no response. Otherwise the server would
// exit as if it were misconfigured, although DNS has not said that the name leads there.
func excuseStaleAddress(addr string, err error) error {
	ips, confirmed := network.LastKnown(network.NameOf(addr))
	if ips == nil || confirmed || !errors.Is(err, node.ErrWrongCluster) {
		return err
	}
	return fmt.Errorf("%w: DNS has not answered, and another ring has the last known IP address: %s", node.ErrUnreachable, err.Error())
}
