package metrics

// SentBytes returns the number of RPC bytes that the server has sent, to clients and to other servers.
func (m *Metrics) SentBytes() float64 { return total(m.sent) }
