package sim

import "context"

// refuses implements forced.Hooks.Refuses. Only a firewall, or a machine that is up and reachable, can refuse a
// connection.
func (h *Host) refuses(ctx context.Context, addr string) bool {
	w := h.w
	number, ok := numberOf(addr)
	if !ok || int(number) >= len(w.hosts) {
		return false
	}
	to := w.hosts[number]
	if w.net.rejects(h, to) {
		return true
	}
	there, arrives := w.net.transmitVia(h, nil, to, message{method: MethodHello, request: true, size: headerBytes})
	if !arrives || to.state != exited {
		return false
	}
	back, returns := w.net.transmitVia(h, nil, to, message{method: MethodHello, size: headerBytes})
	if !returns {
		return false
	}
	err := hostRuntime{h}.Sleep(ctx, there+back-2*w.now)
	return err == nil
}
