package access

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"
)

// RingName is the DNS name in every server's certificate. Clients and servers verify this name instead of the host
// name, because a server is identified by its ID and not by its address.
const RingName = "ring.chord.invalid"

// ProcessID is the unique ID of a server. The server uses it as its identity in the ring, and includes it in the TLS
// certificates of all its ports.
type ProcessID [16]byte

const processURI = "spiffe://chord/process/"

// Certificates issues and renews a server's TLS certificates. The server signs its own certificates with the ring's
// certificate authority. The certificates' private keys exist only in memory.
type Certificates struct {
	keys    *Keys
	options CertificateOptions

	mu      sync.Mutex
	current *tls.Certificate
	made    time.Time
}

// CertificateOptions specifies the contents of a server's certificates.
type CertificateOptions struct {
	Process ProcessID
	Ring    func() string    // returns the name of the ring, once it is known
	Hosts   []string         // additional host names and IP addresses, for clients that verify them
	Now     func() time.Time // returns the current time
	Renew   time.Duration    // age at which a certificate is replaced, 24h by default; a certificate is valid for 7 × Renew
}

// slack is how long before it was made a certificate is good, so that clocks that differ are reported as that.
const slack = 24 * time.Hour

// NewCertificates returns a certificate source for a server.
func NewCertificates(keys *Keys, options CertificateOptions) *Certificates {
	options.Renew = cmp.Or(options.Renew, 24*time.Hour)
	return &Certificates{keys: keys, options: options}
}

// get returns a certificate that is good now. It is made when it is asked for, and not by a timer, which a machine that
// is suspended, or whose clock is set, would miss.
func (c *Certificates) get() (*tls.Certificate, error) {
	now := c.options.Now().Round(0) // without the monotonic reading, because peers judge by the wall clock
	c.mu.Lock()
	defer c.mu.Unlock()
	if age := now.Sub(c.made); c.current == nil || age < 0 || age >= c.options.Renew {
		next, err := c.sign(now)
		if err != nil {
			return nil, fmt.Errorf("certificate: %w", err)
		}
		c.current, c.made = next, now
	}
	return c.current, nil
}

func (c *Certificates) sign(now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	serial := make([]byte, 16)
	rand.Read(serial) // never fails
	id, err := url.Parse(processURI + hex.EncodeToString(c.options.Process[:]))
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial),
		Subject:      pkix.Name{Organization: []string{strings.TrimSpace("chord ring " + c.options.Ring())}},
		NotBefore:    now.Add(-slack), NotAfter: now.Add(7 * c.options.Renew),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		URIs: []*url.URL{id}, DNSNames: []string{RingName},
	}
	if since := c.keys.replaced; !since.IsZero() {
		template.Subject.OrganizationalUnit = []string{fmt.Sprint(replacedUnit, since.Unix())}
	}
	for _, host := range c.options.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if host != "" {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	by := c.keys.authorities[0]
	der, err := x509.CreateCertificate(rand.Reader, template, by.cert, key.Public(), by.key)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: append([][]byte{der}, c.keys.chain...), PrivateKey: key}, nil
}

// Packets returns the cipher for the server's gossip packets.
func (c *Certificates) Packets() *Packets { return NewPackets(c.keys.secrets, c.options.Now) }

// Server returns the TLS configuration for accepting connections with the given ALPN protocols. A client certificate is
// optional: other servers of the ring present one, but clients do not.
func (c *Certificates) Server(protocols ...string) *tls.Config {
	cfg := c.config(protocols)
	cfg.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.get() }
	cfg.ClientAuth, cfg.ClientCAs = tls.VerifyClientCertIfGiven, c.keys.pool
	return cfg
}

// Peer returns the TLS configuration for connecting to other servers of the ring.
func (c *Certificates) Peer(protocols ...string) *tls.Config {
	cfg := c.config(protocols)
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.get() }
	cfg.RootCAs, cfg.ServerName = c.keys.pool, RingName
	return cfg
}

func (c *Certificates) config(protocols []string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: protocols, Time: c.options.Now,
		SessionTicketsDisabled:      true, // connections last
		DynamicRecordSizingDisabled: true, // or the first 128 KiB go out in small records, each with a system call of its own
	}
}

// ProcessOf returns the ID of the server at the other end of a TLS connection. It returns false unless the peer
// presented a certificate issued by the ring and the TLS handshake verified that certificate.
func ProcessOf(state *tls.ConnectionState) (ProcessID, bool) {
	if len(state.VerifiedChains) == 0 {
		return ProcessID{}, false
	}
	for _, uri := range state.VerifiedChains[0][0].URIs {
		digits, ok := strings.CutPrefix(uri.String(), processURI)
		id, err := hex.DecodeString(digits)
		if ok && err == nil && len(id) == len(ProcessID{}) {
			return ProcessID(id), true
		}
	}
	return ProcessID{}, false
}
