package main

import (
	"context"
	"fmt"
	"net"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/cli"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

func newDashboard(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "dashboard",
		Short: "Print the dashboard's URL",
		Long: `Print the URL of the web dashboard of the server at --server. Open the URL in a browser on that
server's machine. The dashboard covers the whole ring: it shows the servers, events and problems,
and where keys are stored.

On an encrypted ring, this command requires an operator token. The URL is then a one-time login link
that expires after a minute. The browser stays logged in for 12 hours, unless the token is revoked.`,
		Example: `  chord dashboard
  xdg-open "$(chord dashboard -q)"`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.dashboard(cmd.Context()) },
	}
}

func (a *app) dashboard(ctx context.Context) error {
	return a.withAdmin(ctx, func(ctx context.Context, c adminConn) error {
		m, err := call(ctx, c, "dashboard", a.globals.timeout, c.Dashboard, &chordv1.DashboardRequest{})
		if err != nil {
			return err
		}
		if a.JSON() {
			return a.PrintJSON(map[string]string{"url": m.GetUrl()})
		}
		fmt.Fprintln(a.Stdout, m.GetUrl())
		machine, _, _ := net.SplitHostPort(c.addr)
		if page, err := url.Parse(m.GetUrl()); err == nil && !connect.IsLoopback(c.addr) && connect.IsLoopback(page.Host) {
			a.Note("This URL works only on the server's machine. To open it from here, keep this tunnel running:\n\n  ssh -N -L %s:%s %s", page.Port(), page.Host, machine)
		}
		return nil
	})
}
