package network

import (
	"context"
	"encoding/binary"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// answerQuery responds to one query on a stream: with code in the zone svc.cluster.test, and otherwise with NXDOMAIN.
func answerQuery(conn net.Conn, code dnsmessage.RCode) error {
	defer conn.Close()
	query := make([]byte, 1500)
	n, err := conn.Read(query)
	if err != nil {
		return err
	}
	var m dnsmessage.Message
	if err := m.Unpack(query[2:n]); err != nil {
		return err
	}
	m.Response, m.Authoritative, m.RCode = true, true, dnsmessage.RCodeNameError
	if strings.HasSuffix(m.Questions[0].Name.String(), ".svc.cluster.test.") {
		m.RCode = code
	}
	reply, err := m.Pack()
	if err != nil {
		return err
	}
	_, err = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(reply))), reply...))
	return err
}

// A name loses its last known addresses only if it exists in no search domain.
func TestFailingSearchDomainKeepsAddresses(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(conf, []byte("domain old.test\nsearch other.test . cluster.test.\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for code, wantKept := range map[dnsmessage.RCode]bool{
		dnsmessage.RCodeServerFailure: true,
		dnsmessage.RCodeRefused:       true,
		dnsmessage.RCodeNameError:     false,
		dnsmessage.RCodeSuccess:       false, // without an address
	} {
		t.Run(code.String(), func(t *testing.T) {
			r := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
				client, server := net.Pipe()
				go func() {
					if err := answerQuery(server, code); err != nil {
						t.Error(err)
					}
				}()
				return client, nil
			}}
			defer Replace(Stack{Lookup: func(ctx context.Context, host string) ([]net.IPAddr, error) {
				return lookupConfirmed(ctx, r, conf, host)
			}})()
			Recall("pod.svc", []net.IPAddr{{IP: net.IPv6loopback}})
			_, err := Refresh(t.Context(), "pod.svc")
			if ips, _ := LastKnown("pod.svc"); err == nil || (ips != nil) != wantKept {
				t.Errorf("after the error %v, the name has the addresses %v", err, ips)
			}
		})
	}
}
