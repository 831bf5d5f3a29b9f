package servers

import "net"

// Traefik starts a Traefik with the given options of its Redis provider. It returns the loopback address on which
// Traefik will serve its routes.
func Traefik(dir string, options ...string) (*Process, string, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // Traefik does not report a port that the kernel has chosen
	if err != nil {
		return nil, "", err
	}
	addr := l.Addr().String()
	if err := l.Close(); err != nil {
		return nil, "", err
	}
	args := []string{"--entrypoints.web.address=" + addr, "--global.checknewversion=false", "--global.sendanonymoususage=false"}
	for _, option := range options {
		args = append(args, "--providers.redis."+option)
	}
	p, err := start(dir, "traefik", args...)
	return p, addr, err
}
