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

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/host/frontend"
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
var ErrNoToken error = &encryptionError{`joining needs a token: run "chordd token" on one of the ring's machines`}

func refused(format string, args ...any) error { return &AccessError{fmt.Errorf(format, args...)} }

// The values of Config.TLS: encrypted where other machines reach the process, or in any case.
const (
	TLSAuto = "auto"
	TLSOn   = "on"
)

// encryption is what a process of an encrypted ring has: the ring's secrets, and by whom they were replaced or revoked.
type encryption struct {
	*env
	data  *data
	seeds *seeds // the processes there are asked for the secrets

	keys    *access.Keys  // nil: the ring is not encrypted
	kept    access.File   // the content of access.json
	guard   *access.Guard // lets processes and clients in; nil in plaintext
	founded bool          // the secret was drawn at this start
}

// open finds out whether the ring of the process is encrypted, and by which secrets. It draws one only where
// nobody else can be in the ring. Nothing is written before it is certain that the process may start.
func (e *encryption) open(ctx context.Context) error {
	if e.keys != nil { // from before the server chose its ID
		return nil
	}
	known := access.File{}
	if e.data.dir != nil {
		var err error
		if known, err = access.ReadFile(e.cfg.Data); err != nil {
			return &AccessError{err}
		}
	}
	secrets, err := e.secrets(ctx, known)
	if err != nil || secrets == nil {
		return err
	}
	keys := access.NewKeys(secrets)
	kept := access.File{Secrets: secrets, Names: keys.Names(), Replaced: known.Replaced, Revoked: known.Revoked, Listen: e.cfg.Listen}
	if slices.ContainsFunc(known.Names, func(name string) bool { return !slices.Contains(kept.Names, name) }) {
		kept.Replaced = time.Now().UTC().Truncate(time.Second)
	}
	keys.ReplacedAt(kept.Replaced)
	if e.cfg.SecretFile != "" {
		kept.Secrets = nil // so that the disk with the data has none
	}
	if err := e.data.keep(access.FileName, kept.Encode()); err != nil {
		return fmt.Errorf("cannot save the ring's secrets: %w", err)
	}
	e.keys, e.kept = keys, kept
	return nil
}

// secrets returns those of the ring; none if it is not encrypted.
func (e *encryption) secrets(ctx context.Context, known access.File) ([]access.Secret, error) {
	given := e.cfg.SecretFile != "" || e.cfg.Token != "" || len(known.Names) > 0
	switch {
	case e.cfg.Insecure && given:
		return nil, refused("insecure: this server has credentials for an encrypted ring (a stored secret, a secret file or a token), so it cannot run unencrypted; remove --insecure")
	case e.cfg.SecretFile != "":
		if platform.OpenToAll(e.cfg.SecretFile) { // which orchestrators may do
			e.log.Warn().Str("file", e.cfg.SecretFile).Msg("the ring's secret file is readable by all users; remove their access with '" + platform.RestrictCommand + "'")
		}
		return readSecrets(e.cfg.SecretFile, known.Names)
	case len(known.Secrets) > 0 && e.tokenIsNewer(known.Secrets) && e.options.disconnection == nil:
		secrets, err := e.fetchSecrets(ctx)
		if err != nil && ctx.Err() == nil {
			e.log.Warn().Err(err).Msg("the join token was not accepted, so this server continues to use the ring secret that it has stored")
			return known.Secrets, nil
		}
		return secrets, err
	case len(known.Secrets) > 0:
		return known.Secrets, nil
	case len(known.Names) > 0:
		return nil, refused("this server previously read its secrets from a file; give that file with --secret-file")
	case e.cfg.Token != "":
		return e.fetchSecrets(ctx)
	case !e.cfg.encrypts():
		return nil, nil
	}
	if err := e.cfg.checkSecretSource(known, e.data.dir); err != nil {
		return nil, err
	}
	e.founded = true
	return []access.Secret{access.NewSecret()}, nil
}

// checkSecretSource refuses a server that needs the secret of an existing ring, but has no way to get it. dir may be nil.
func (c Config) checkSecretSource(known access.File, dir *store.Dir) error {
	if !c.encrypts() || c.SecretFile != "" || c.Token != "" || len(known.Names) > 0 {
		return nil
	}
	switch {
	case c.Bootstrap > 1:
		return refused("bootstrap-expect: servers that create an encrypted ring together need the same --secret-file; generate one with: openssl rand -hex 32")
	case dir != nil && len(dir.Peers()) > 0:
		return refused("this server has run before, but its data directory holds no ring secret. If its ring is not encrypted, start it with --insecure. If it was restored from a backup of an encrypted ring, start it with the ring's --secret-file. If its %s was deleted, start it with a join token or a secret file", access.FileName)
	case len(c.Join) > 0:
		return &AccessError{ErrNoToken}
	}
	return nil
}

// tokenIsNewer reports whether a process that has secrets was given a token for others: they were replaced while it was
// away. A token that is over may have stayed in its settings.
func (e *encryption) tokenIsNewer(secrets []access.Secret) bool {
	t, err := access.ParseToken(e.cfg.Token)
	return err == nil && (t.Ends.IsZero() || time.Now().Before(t.Ends)) && len(e.cfg.Join) > 0 &&
		!slices.ContainsFunc(secrets, func(s access.Secret) bool { return s.Fingerprint() == t.Ring })
}

// encrypts reports whether the settings ask for an encrypted ring: because others than this machine reach the process,
// or in so many words.
func (c Config) encrypts() bool {
	host, _, err := SplitAddr(c.Listen)
	return !c.Insecure && (c.TLS == TLSOn || c.SecretFile != "" || c.Token != "" || err == nil && !IsLoopback(host))
}

// validateTLSNames refuses what a certificate cannot contain, because every TLS handshake would fail otherwise.
func (c Config) validateTLSNames() error {
	var errs []error
	for _, name := range c.TLSNames {
		if net.ParseIP(name) == nil && (!isName(strings.TrimPrefix(name, "*.")) || strings.HasSuffix(name, ".")) {
			errs = append(errs, fmt.Errorf("tls-names must list host names or IP addresses without ports, such as redis.example.com, but contains %q", name))
		}
	}
	return errors.Join(errs...)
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
func (e *encryption) fetchSecrets(ctx context.Context) ([]access.Secret, error) {
	token, err := access.ParseToken(e.cfg.Token)
	if err != nil {
		return nil, &AccessError{err}
	}
	if token.Grant.Role != access.Process {
		return nil, refused("this token is for %s, not for a server; create a join token with: chordd token", token.Grant.Who())
	}
	if len(e.cfg.Join) == 0 {
		return nil, refused("join: a token was given, but no ring to join; give the address of a server with --join")
	}
	ctx, cancel := context.WithTimeout(ctx, enterFor)
	defer cancel()
	for {
		seeds := e.seeds.candidates(ctx)
		var errs []error
		for _, addr := range seeds {
			secrets, ring, err := rpc.Enter(ctx, addr, token)
			if own := e.ringName(); err == nil && own != "" && ring != own {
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
		e.logThrottle.Do("enter", func() {
			e.log.Info().Err(err).Strs("join", seeds).Msg("cannot authenticate with the ring yet; retrying")
		})
		if e.live.Sleep(ctx, enterRetry) != nil {
			return nil, fmt.Errorf("no member of the ring accepted this server's join token; check that a server runs at the --join address, and that no firewall or NAT blocks its port: %w", err)
		}
	}
}

// explainHello returns a clearer error if a Hello failed because the two servers have different secrets, or only one of
// them has a secret. Otherwise it returns err.
func (e *encryption) explainHello(ctx context.Context, addr string, err error) error {
	_, member := e.local.Cluster()
	theirs := "an encrypted"
	var other *access.OtherRingError
	switch {
	case errors.Is(err, access.ErrDenied): // the certificate is not that of who this process says that it is
		return &encryptionError{"refused: " + err.Error()}
	case e.guard == nil && !errors.Is(err, access.ErrLogin):
		return err
	case e.guard == nil && !member:
		return ErrNoToken
	case e.guard == nil:
	case member && errors.As(rpc.Greet(ctx, addr, e.guard.Certificates().Pass()), &other) && other.Ring == e.ringName():
		// A stolen peer may still run with the replaced secret. It must not keep the others from restarting their ring.
		if e.cfg.PeerToPeer && !e.kept.Replaced.IsZero() {
			return fmt.Errorf("%w: %s has a different secret for this ring; the server with the older one needs a new join token", node.ErrUnreachable, addr)
		}
		return &encryptionError{addr + ` has a different secret for this ring; one of the two servers missed the rotation of the secret: restart that server
with --join and a new token from "chordd token"`}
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
	return &encryptionError{fmt.Sprintf("%s is %s server of this ring; to turn encryption on or off, stop all servers before starting any with the new setting", addr, theirs)}
}

func plaintextRing(addr string) error {
	return &AccessError{&encryptionError{addr + " is a plaintext ring; start with --insecure and without a token, or encrypt the ring: https://github.com/chordkv/chord/blob/main/docs/security.md#encrypting-a-plaintext-ring"}}
}

// encryptionError is a node.ErrEncryption with advice for the operator.
type encryptionError struct{ text string }

// Error implements error.
func (e *encryptionError) Error() string { return e.text }

// Unwrap returns node.ErrEncryption.
func (e *encryptionError) Unwrap() error { return node.ErrEncryption }

// ringName is the name of the process's ring: it begins the cluster id, and stays when the secret is replaced.
func (e *encryption) ringName() string {
	if id, ok := e.local.Cluster(); ok {
		return id.String()[:8]
	}
	return ""
}

// newGuard makes what an encrypted process that listens at an address lets others in by; nil if it is not.
func (e *encryption) newGuard(process [16]byte, listen string) *access.Guard {
	if e.keys == nil {
		return nil
	}
	machine, _ := os.Hostname() // without it clients in other languages use an address
	clients, _ := frontend.SplitAdvertised(e.cfg.RespAdvertise)
	hosts := append([]string{machine, "localhost", clients}, e.cfg.TLSNames...)
	for _, addr := range []string{e.cfg.Advertise, listen} {
		if host, _, err := SplitAddr(addr); err == nil && !isUnspecified(host) {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	g := access.NewGuard(access.NewCertificates(e.keys, access.CertificateOptions{
		Process: process, Ring: e.ringName, Hosts: slices.Compact(hosts), Now: time.Now, Renew: e.options.RenewCertificates,
	}))
	g.Recall(e.kept.Revoked, func(all []access.Revocation) {
		e.kept.Revoked = all
		if err := e.data.keep(access.FileName, e.kept.Encode()); err != nil {
			e.log.Warn().Err(err).Msg("cannot save the revocation list; after a restart this server must learn it again from its peers")
		}
	})
	return g
}

// announceNewRing passes a join token to Options.Founded if this server has just created an encrypted ring.
func (e *encryption) announceNewRing() error {
	if !e.founded || e.options.Founded == nil {
		return nil
	}
	token, err := e.keys.NewToken(access.Grant{Role: access.Process}, time.Now(), time.Hour)
	if err == nil {
		e.options.Founded(e.kept.Secrets, token, e.local.Addr)
	}
	return err
}
