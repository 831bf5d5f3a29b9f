package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
)

func newAccess(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "access",
		Short: "Show who has access to an encrypted ring",
		Long: `Show who has access to an encrypted ring. The output lists the clients that are connected with an
access token, and the clients and operators whose tokens have been revoked. This command requires an
operator token.

The servers sign tokens with a shared secret. While that secret is being rotated, a server accepts
more than one secret. The output names the secrets that each server accepts, with the active secret
first.`,
		Example: `  chord access
  chord access -o json | jq '.processes[].secrets'`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.access(cmd.Context()) },
	}
}

type accessJSON struct {
	Ring        string              `json:"ring"`
	Processes   []accessProcessJSON `json:"processes"`
	Connections []connectionJSON    `json:"connections"`
	Revoked     []revokedJSON       `json:"revoked"`
}

type accessProcessJSON struct {
	Addr    string   `json:"addr"`
	Secrets []string `json:"secrets"` // their names; the first is used
	Error   string   `json:"error,omitempty"`
}

type connectionJSON struct {
	Grant   string `json:"grant"`
	From    string `json:"from"`
	Process string `json:"process"`
	Since   string `json:"since"` // RFC 3339, as all times
	Made    string `json:"made"`  // the token
}

type revokedJSON struct {
	Name   string `json:"name"` // empty: everybody
	Before string `json:"before"`
}

// maxAsked bounds the processes that are asked at the same time.
const maxAsked = 32

func (a *app) access(ctx context.Context) error {
	addrs, silent, err := a.processes(ctx)
	if err != nil {
		return err
	}
	answers, errs := make([]*chordv1.AccessResponse, len(addrs)), make([]error, len(addrs))
	var asked sync.WaitGroup
	slots := make(chan struct{}, maxAsked)
	for i, addr := range addrs {
		slots <- struct{}{}
		asked.Go(func() {
			answers[i], errs[i] = a.askAccess(ctx, addr)
			<-slots
		})
	}
	asked.Wait()
	for i, err := range errs {
		if err != nil {
			silent[addrs[i]] = err
		}
	}
	if len(addrs) > 0 && !slices.ContainsFunc(errs, func(err error) bool { return err == nil }) {
		return errs[0] // of a reason that all have: no operator, no encrypted ring
	}
	out := accessResult(addrs, answers, silent)
	if a.JSON() {
		return a.PrintJSON(out)
	}
	a.printAccess(out)
	return nil
}

func (a *app) askAccess(ctx context.Context, addr string) (*chordv1.AccessResponse, error) {
	c, err := a.operator(addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return call(ctx, c, "access", a.globals.timeout, c.Access, &chordv1.AccessRequest{})
}

// operator connects to the process at an address. Nothing is sent yet.
func (a *app) operator(addr string) (adminConn, error) {
	service, closer, err := a.dialAdmin(addr, a.pass())
	if err != nil {
		return adminConn{}, cli.Usagef("%s: %v", addr, err)
	}
	return adminConn{operatorClient: service, Closer: closer, addr: addr}, nil
}

func accessResult(addrs []string, answers []*chordv1.AccessResponse, silent map[string]error) accessJSON {
	out := accessJSON{Processes: []accessProcessJSON{}, Connections: []connectionJSON{}, Revoked: []revokedJSON{}}
	newest := make(map[string]int64) // revocations by name: a process may not have heard yet
	for i, m := range answers {
		if m == nil {
			continue
		}
		out.Ring = cmp.Or(out.Ring, m.GetRing())
		out.Processes = append(out.Processes, accessProcessJSON{Addr: addrs[i], Secrets: m.GetSecrets()})
		for _, v := range m.GetVisitors() {
			out.Connections = append(out.Connections, connectionJSON{v.GetGrant(), v.GetAddr(), addrs[i], unixText(v.GetSince()), unixText(v.GetMade())})
		}
		for _, r := range m.GetRevocations() {
			newest[r.GetName()] = max(newest[r.GetName()], r.GetBefore())
		}
	}
	for _, addr := range slices.Sorted(maps.Keys(silent)) {
		out.Processes = append(out.Processes, accessProcessJSON{Addr: addr, Secrets: []string{}, Error: silent[addr].Error()})
	}
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		out.Revoked = append(out.Revoked, revokedJSON{name, unixText(newest[name])})
	}
	return out
}

func unixText(unix int64) string { return time.Unix(unix, 0).UTC().Format(time.RFC3339) }

// minuteOf shortens the result of unixText to "2026-06-01 15:04", so that two times fit in a table of 80 columns.
func minuteOf(text string) string {
	return strings.Replace(text[:strings.LastIndexByte(text, ':')], "T", " ", 1)
}

func (a *app) printAccess(out accessJSON) {
	tw := a.Page().Columns()
	fmt.Fprintf(tw, "ring %s\tsecrets (active first)\n", out.Ring)
	for _, p := range out.Processes {
		fmt.Fprintf(tw, "%s\t%s\n", p.Addr, cmp.Or(p.Error, strings.Join(p.Secrets, ", ")))
	}
	fmt.Fprintln(tw, "\nconnected as\tfrom\tconns\tsince (UTC)\ttoken issued")
	type from struct{ grant, host, made string }
	count, since := make(map[from]int), make(map[from]string)
	for _, c := range out.Connections {
		host, _, err := net.SplitHostPort(c.From)
		if err != nil {
			host = c.From
		}
		who := from{c.Grant, host, c.Made}
		if count[who]++; since[who] == "" || c.Since < since[who] {
			since[who] = c.Since
		}
	}
	order := func(a, b from) int {
		return cmp.Or(cmp.Compare(a.grant, b.grant), cmp.Compare(a.host, b.host), cmp.Compare(a.made, b.made))
	}
	for _, who := range slices.SortedFunc(maps.Keys(count), order) {
		fmt.Fprintf(tw, "%s\t%s\t%d\t%s\t%s\n", who.grant, who.host, count[who], minuteOf(since[who]), minuteOf(who.made))
	}
	if len(out.Revoked) > 0 {
		fmt.Fprintln(tw, "\nrevoked\ttokens issued before")
	}
	for _, r := range out.Revoked {
		fmt.Fprintf(tw, "%s\t%s\n", cmp.Or(r.Name, "everyone"), r.Before)
	}
	tw.Flush()
}

func newRevoke(a *app) *cobra.Command {
	var before string
	cmd := &cobra.Command{
		Use:   "revoke [client:NAME | operator:NAME]",
		Short: "Revoke the tokens of a client or operator",
		Long: `Revoke every token issued so far to a client or operator. Within 10s, all servers of the encrypted
ring reject the revoked tokens and cancel any requests in flight that use one. Tokens issued later
are valid.

With --before, only tokens issued before that time are revoked. If you give --before but no name,
the command revokes everyone's tokens from before that time, including tokens that you have lost
track of. Connections between servers are not affected, because servers do not use tokens to
authenticate to each other.`,
		Example: `  chord revoke client:web
  chord revoke --before 2026-06-01`,
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := access.Revocation{Name: strings.Join(args, "")}
			if len(args) == 0 && before == "" {
				return cli.Usagef("revoke: name a client or operator, or use --before to revoke everyone's tokens")
			}
			if err := access.CheckID(r.Name); err != nil || len(args) > 0 && r.Name == "" {
				return cli.Usagef("revoke: the argument must be client:NAME or operator:NAME, but is %q", r.Name)
			}
			if before != "" {
				var err error
				if r.Before, err = parseTime(before); err != nil {
					return cli.Usagef("revoke: --before %q: %v", before, err)
				}
			}
			return a.revoke(cmd.Context(), r)
		},
	}
	cmd.Flags().StringVar(&before, "before", "", "revoke only tokens issued before this `time`, such as 2026-06-01 or 2026-06-01T15:04:05Z")
	return cmd
}

// parseTime reads a day, which begins at midnight here, or a time of RFC 3339.
func parseTime(text string) (time.Time, error) {
	t, err := time.ParseInLocation(time.DateOnly, text, time.Local)
	if err != nil {
		t, err = time.Parse(time.RFC3339, text)
	}
	switch {
	case err != nil:
		return t, errors.New("the value must be a date such as 2026-06-01, or a time such as 2026-06-01T15:04:05Z")
	case t.After(time.Now()):
		return t, errors.New("the time must not be in the future")
	case t.Unix() <= 0:
		return t, errors.New("the time must be after 1970-01-01")
	}
	return t, nil
}

func (a *app) revoke(ctx context.Context, r access.Revocation) error {
	if err := a.identify(); err != nil {
		return err
	}
	m := &chordv1.RevokeRequest{Revocation: &chordv1.Revocation{Name: r.Name}}
	if !r.Before.IsZero() {
		m.Revocation.Before = r.Before.Unix()
	}
	var err error
	for _, addr := range a.globals.servers { // any process will do, and to say it twice does no harm
		if err = a.revokeAt(ctx, addr, m); err == nil || ctx.Err() != nil || explain(err).Exit != cli.ExitUnavailable {
			break
		}
	}
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(map[string]string{"revoked": r.Name})
	}
	until := "now"
	if !r.Before.IsZero() {
		until = unixText(r.Before.Unix())
	}
	a.Printf("Revoked the tokens issued to %s before %s. Within 10s, servers reject these tokens and cancel any requests that use one.\n", cmp.Or(r.Name, "everyone"), until)
	return nil
}

func (a *app) revokeAt(ctx context.Context, addr string, m *chordv1.RevokeRequest) error {
	c, err := a.operator(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = call(ctx, c, "revoke", a.globals.timeout, c.Revoke, m)
	own := a.identity != nil && (m.GetRevocation().GetName() == "" || m.GetRevocation().GetName() == a.identity.Token.Grant.ID())
	if err != nil && own && explain(err).Code == "UNAVAILABLE" {
		// Revoking one's own token closes the connection before the response arrives.
		if _, now := call(ctx, c, "revoke", a.globals.timeout, c.Access, &chordv1.AccessRequest{}); errors.Is(now, access.ErrLogin) {
			return nil
		}
	}
	return err
}
