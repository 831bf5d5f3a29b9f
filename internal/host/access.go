package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// AccessError reports that a server cannot join its ring without a different setting or token.
type AccessError struct{ Err error }

// Error implements error.
func (e *AccessError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *AccessError) Unwrap() error { return e.Err }

// ErrNoToken reports that a new server has no credentials for the encrypted ring that it is to join. The caller can run
// the server again with Config.Token.
var ErrNoToken = errlike.New(node.ErrEncryption, `joining needs a token: run "chordd token" on one of the ring's machines`)

func refused(format string, args ...any) error { return &AccessError{fmt.Errorf(format, args...)} }

// The values of Config.TLS: encrypted where other machines reach the process, or in any case.
const (
	TLSAuto = "auto"
	TLSOn   = "on"
)

// ringSecrets holds the secrets of an encrypted ring. The zero value stands for a plaintext ring.
type ringSecrets struct {
	keys    *access.Keys
	kept    access.File // the content of access.json
	founded bool        // the secret was created at this start
}

// secretSource finds the secrets of a starting server.
type secretSource struct {
	cfg          Config
	disconnected bool // the server has started without a network
	data         *datadir.Dir
	local        *rpc.Local
	seeds        *address.Seeds // the servers there are asked for the secrets
	log          zerolog.Logger
	throttle     telemetry.Throttle

	founded bool // secrets has created one
}

// open finds out whether the server's ring is encrypted, and with which secrets. It creates one only if no other server
// can be in the ring. Nothing is written before it is certain that the server may start.
func (s *secretSource) open(ctx context.Context) (ringSecrets, error) {
	known := access.File{}
	if s.data.OnDisk() {
		var err error
		if known, err = access.ReadFile(s.cfg.Data); err != nil {
			return ringSecrets{}, &AccessError{err}
		}
	}
	secrets, err := s.secrets(ctx, known)
	if err != nil || secrets == nil {
		return ringSecrets{}, err
	}
	keys := access.NewKeys(secrets)
	kept := access.File{Secrets: secrets, Names: keys.Names(), Replaced: known.Replaced, Revoked: known.Revoked, Listen: s.cfg.Listen}
	if slices.ContainsFunc(known.Names, func(name string) bool { return !slices.Contains(kept.Names, name) }) {
		kept.Replaced = time.Now().UTC().Truncate(time.Second)
	}
	keys.ReplacedAt(kept.Replaced)
	if s.cfg.SecretFile != "" {
		kept.Secrets = nil // so that the disk with the data has none
	}
	if err := s.data.Keep(access.FileName, kept.Encode()); err != nil {
		return ringSecrets{}, fmt.Errorf("cannot save the ring's secrets: %w", err)
	}
	return ringSecrets{keys, kept, s.founded}, nil
}

// secrets returns those of the ring; none if it is not encrypted.
func (s *secretSource) secrets(ctx context.Context, known access.File) ([]access.Secret, error) {
	given := s.cfg.SecretFile != "" || s.cfg.Token != "" || len(known.Names) > 0
	switch {
	case s.cfg.Insecure && given:
		return nil, refused("insecure: this server has credentials for an encrypted ring (a stored secret, a secret file or a token), so it cannot run unencrypted; remove --insecure")
	case s.cfg.SecretFile != "":
		if platform.OpenToAll(s.cfg.SecretFile) { // which orchestrators may do
			s.log.Warn().Str("file", s.cfg.SecretFile).Msg("the ring's secret file is readable by all users; remove their access with '" + platform.RestrictCommand + "'")
		}
		return readSecrets(s.cfg.SecretFile, known.Names)
	case len(known.Secrets) > 0 && s.tokenIsNewer(known.Secrets) && !s.disconnected:
		secrets, err := s.fetchSecrets(ctx)
		if err != nil && ctx.Err() == nil {
			s.log.Warn().Err(err).Msg("the join token was not accepted, so this server continues to use the ring secret that it has stored")
			return known.Secrets, nil
		}
		return secrets, err
	case len(known.Secrets) > 0:
		return known.Secrets, nil
	case len(known.Names) > 0:
		return nil, refused("this server previously read its secrets from a file; give that file with --secret-file")
	case s.cfg.Token != "":
		return s.fetchSecrets(ctx)
	case !s.cfg.encrypts():
		return nil, nil
	}
	if err := s.cfg.checkSecretSource(known, len(s.data.Peers()) > 0); err != nil {
		return nil, err
	}
	s.founded = true
	return []access.Secret{access.NewSecret()}, nil
}

// checkSecrets implements datadir.Settings.CheckSecrets.
func (c Config) checkSecrets(dir *store.Dir) error {
	known, err := access.ReadFile(c.Data)
	if platform.IsIOError(err) {
		err = fmt.Errorf("%w; remove it, then start the server with a join token or a secret file", err)
	}
	if err != nil {
		return refused("%w; without %s, a lone server creates a new secret, and its clients need new tokens", err, access.FileName)
	}
	return c.checkSecretSource(known, len(dir.Peers()) > 0)
}

// checkSecretSource refuses a server that needs the secret of an existing ring, but has no way to get it.
func (c Config) checkSecretSource(known access.File, hasPeers bool) error {
	if !c.encrypts() || c.SecretFile != "" || c.Token != "" || len(known.Names) > 0 {
		return nil
	}
	switch {
	case c.Bootstrap > 1:
		return refused("bootstrap-expect: servers that create an encrypted ring together need the same --secret-file; generate one with: openssl rand -hex 32")
	case hasPeers:
		return refused("this server has run before, but its data directory holds no ring secret. If its ring is not encrypted, start it with --insecure. If it was restored from a backup of an encrypted ring, start it with the ring's --secret-file. If its %s was deleted, start it with a join token or a secret file", access.FileName)
	case len(c.Join) > 0:
		return &AccessError{ErrNoToken}
	}
	return nil
}

// tokenIsNewer reports whether a process that has secrets was given a token for others: they were replaced while it was
// away. A token that is over may have stayed in its settings.
func (s *secretSource) tokenIsNewer(secrets []access.Secret) bool {
	t, err := access.ParseToken(s.cfg.Token)
	return err == nil && (t.Ends.IsZero() || time.Now().Before(t.Ends)) && len(s.cfg.Join) > 0 &&
		!slices.ContainsFunc(secrets, func(s access.Secret) bool { return s.Fingerprint() == t.Ring })
}

// encrypts reports whether the settings ask for an encrypted ring: because others than this machine reach the process,
// or in so many words.
func (c Config) encrypts() bool {
	host, _, err := address.Split(c.Listen)
	return !c.Insecure && (c.TLS == TLSOn || c.SecretFile != "" || c.Token != "" || err == nil && !address.IsLoopback(host))
}

// validateTLSNames refuses what a certificate cannot contain, because every TLS handshake would fail otherwise.
func (c Config) validateTLSNames(bad report) {
	for _, name := range c.TLSNames {
		if net.ParseIP(name) == nil && (!address.IsName(strings.TrimPrefix(name, "*.")) || strings.HasSuffix(name, ".")) {
			bad("tls-names must list host names or IP addresses without ports, such as redis.example.com, but contains %q", name)
		}
	}
}

// readSecrets reads a secret file. One that has no secret in common with the last would cut the ring in two.
func readSecrets(name string, known []string) ([]access.Secret, error) {
	secrets, err := access.ReadSecrets(name)
	if err != nil {
		return nil, refused("secret-file: %w", err)
	}
	if len(known) > 0 && !slices.ContainsFunc(secrets, func(s access.Secret) bool { return slices.Contains(known, s.Name()) }) {
		return nil, refused("secret-file: %s contains none of this server's current secrets; to change the secret, put the new one on the first line and keep the current secret as the second line", name)
	}
	return secrets, nil
}

const (
	enterRetry = time.Second
	enterFor   = 30 * time.Second // then whoever has started the process is told, and may try again
)

// fetchSecrets presents the token to the seeds until one of them returns the ring's secrets.
func (s *secretSource) fetchSecrets(ctx context.Context) ([]access.Secret, error) {
	token, err := access.ParseToken(s.cfg.Token)
	if err != nil {
		return nil, &AccessError{err}
	}
	if token.Grant.Role != access.Process {
		return nil, refused("this token is for %s, not for a server; create a join token with: chordd token", token.Grant.Who())
	}
	if len(s.cfg.Join) == 0 {
		return nil, refused("join: a token was given, but no ring to join; give the address of a server with --join")
	}
	ctx, cancel := context.WithTimeout(ctx, enterFor)
	defer cancel()
	for {
		seeds := s.seeds.Candidates(ctx)
		var errs []error
		for _, addr := range seeds {
			secrets, ring, err := rpc.Enter(ctx, addr, token)
			if own := ringName(s.local); err == nil && own != "" && ring != own {
				return nil, refused("%s belongs to ring %s, but this server belongs to ring %s; correct the --join address and the token, or use an empty --data directory to join as a new server", addr, ring, own)
			}
			if err == nil {
				return secrets, nil
			}
			errs = append(errs, err)
		}
		err := errors.Join(errs...)
		for i, err := range errs {
			switch addr := seeds[i]; {
			case !errors.Is(err, access.ErrPlaintext):
			case rpc.SpeaksPlaintext(ctx, addr):
				return nil, plaintextRing(addr)
			default:
				return nil, refused("%s does not speak TLS; set --join to the --listen address of a server in the encrypted ring", addr)
			}
		}
		if errors.Is(err, access.ErrLogin) || errors.Is(err, access.ErrDenied) || errors.Is(err, access.ErrStranger) {
			return nil, &AccessError{err}
		}
		s.throttle.Do("enter", func() {
			s.log.Info().Err(err).Strs("join", seeds).Msg("cannot authenticate with the ring yet; retrying")
		})
		if pace.Sleep(ctx, enterRetry) != nil {
			return nil, fmt.Errorf("no member of the ring accepted this server's join token; check that a server runs at the --join address, and that no firewall or NAT blocks its port (from its own network, try its local address): %w", err)
		}
	}
}

// encryption authenticates a server and its callers.
type encryption struct {
	ringSecrets
	guard *access.Guard // admits servers and clients; nil in a plaintext ring

	peerToPeer bool
	local      *rpc.Local
	otherRing  *otherRing
}

func (p *process) newEncryption(secrets ringSecrets) *encryption {
	e := &encryption{ringSecrets: secrets, peerToPeer: p.cfg.PeerToPeer, local: p.local, otherRing: p.otherRing}
	if e.keys == nil {
		return e
	}
	e.guard = access.NewGuard(access.NewCertificates(e.keys, access.CertificateOptions{
		Process: p.local.Identity.Process, Ring: func() string { return ringName(e.local) }, Hosts: p.cfg.certificateHosts(p.listener.Addr().String()),
		Now: time.Now, Renew: p.options.RenewCertificates,
	}))
	e.guard.Recall(e.kept.Revoked, func(all []access.Revocation) {
		e.kept.Revoked = all
		if err := p.data.Keep(access.FileName, e.kept.Encode()); err != nil {
			p.log.Warn().Err(err).Msg("cannot save the revocation list; after a restart this server must learn it again from its peers")
		}
	})
	return e
}

// certificateHosts returns the names in the certificate of a server that listens at an address.
func (c Config) certificateHosts(listen string) []string {
	machine, _ := os.Hostname() // without it clients in other languages use an address
	clients, _ := frontend.SplitAdvertised(c.RespAdvertise)
	hosts := append([]string{machine, "localhost", clients}, c.TLSNames...)
	for _, addr := range []string{c.Advertise, listen} {
		if host, _, err := address.Split(addr); err == nil && !address.IsUnspecified(host) {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// explainHello returns a clearer error if a Hello failed because the two servers have different secrets, or only one of
// them has a secret. Otherwise it returns err.
func (e *encryption) explainHello(ctx context.Context, addr string, err error) error {
	_, member := e.local.Cluster()
	theirs := "an encrypted"
	var other *access.OtherRingError
	switch {
	case errors.Is(err, access.ErrDenied): // the certificate is not that of who this process says that it is
		return errlike.New(node.ErrEncryption, "refused: %v", err)
	case e.guard == nil && !errors.Is(err, access.ErrLogin):
		return err
	case e.guard == nil && !member:
		return ErrNoToken
	case e.guard == nil:
	case member && errors.As(rpc.Greet(ctx, addr, e.guard.Certificates().Pass()), &other) && other.Ring == ringName(e.local):
		// A stolen peer may still run with the replaced secret. It must not keep the others from restarting their ring.
		if e.peerToPeer && !e.kept.Replaced.IsZero() {
			return fmt.Errorf("%w: %s has a different secret for this ring; the server with the older one needs a new join token", node.ErrUnreachable, addr)
		}
		return errlike.New(node.ErrEncryption, `%s has a different secret for this ring; one of the two servers missed the rotation of the secret: restart that server
with --join and a new token from "chordd token"`, addr)
	case other != nil:
		e.otherRing.reached(addr)
		return err
	case !rpc.SpeaksPlaintext(ctx, addr):
		return err
	case !member:
		return plaintextRing(addr)
	default:
		theirs = "a plaintext"
	}
	return errlike.New(node.ErrEncryption, "%s is %s server of this ring; to turn encryption on or off, stop all servers before starting any with the new setting", addr, theirs)
}

func plaintextRing(addr string) error {
	return &AccessError{errlike.New(node.ErrEncryption, "%s is a plaintext ring; start with --insecure and without a token, or encrypt the ring: https://github.com/chordkv/chord/blob/main/docs/security.md#encrypting-a-plaintext-ring", addr)}
}

// ringName is the name of the process's ring: it begins the cluster id, and stays when the secret is replaced.
func ringName(local *rpc.Local) string {
	if id, ok := local.Cluster(); ok {
		return id.String()[:8]
	}
	return ""
}

// announceNewRing passes a join token to Options.Founded if this server has just created an encrypted ring.
func (e *encryption) announceNewRing(founded func([]access.Secret, access.Token, string)) error {
	if !e.founded || founded == nil {
		return nil
	}
	token, err := e.keys.NewToken(access.Grant{Role: access.Process}, time.Now(), time.Hour)
	if err == nil {
		founded(e.kept.Secrets, token, e.local.Addr)
	}
	return err
}

// secretForNotes returns what keys and values are hashed with in notes about answers.
func (e *encryption) secretForNotes() []byte {
	if e.keys != nil {
		return e.keys.Secrets()[0].ForNotes()
	}
	cluster, _ := e.local.Cluster()
	return cluster[:]
}
