package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
)

// OwnHost returns the address by which this machine reaches the first of the others that it can reach.
func OwnHost(ctx context.Context, join []string) (string, error) {
	if len(join) == 0 {
		return "127.0.0.1", nil
	}
	var errs []error
	for _, addr := range join {
		if strings.Contains(addr, "://") {
			continue
		}
		conn, err := new(net.Dialer).DialContext(ctx, "udp", addr) // which sends nothing
		if err != nil {
			errs = append(errs, err)
			continue
		}
		defer conn.Close()
		own, _, err := net.SplitHostPort(conn.LocalAddr().String())
		return own, err
	}
	return "", fmt.Errorf("listen: cannot derive this server's address from --join; set --listen: %w", errors.Join(errs...))
}
