package dnstest

import (
	"errors"
	"net"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
)

// Records holds a server's A, AAAA and SRV records, keyed by lowercase name with the trailing dot.
type Records map[string][]dnsmessage.ResourceBody

// Serve answers queries until conn is closed, and then returns nil. It stops at any other error and returns that error.
func (r Records) Serve(conn net.PacketConn) error {
	query := make([]byte, 1500)
	for {
		n, from, err := conn.ReadFrom(query)
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		reply, err := r.answer(query[:n])
		if err != nil {
			return err
		}
		if _, err := conn.WriteTo(reply, from); err != nil {
			return err
		}
	}
}

func (r Records) answer(query []byte) ([]byte, error) {
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil {
		return nil, err
	}
	q := m.Questions[0]
	reply := dnsmessage.Message{Header: dnsmessage.Header{ID: m.ID, Response: true, Authoritative: true}, Questions: m.Questions}
	bodies, found := r[strings.ToLower(q.Name.String())]
	if !found {
		reply.RCode = dnsmessage.RCodeNameError
	}
	for _, body := range bodies {
		if answer := (dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: body}); typeOf(body) == q.Type {
			reply.Answers = append(reply.Answers, answer)
		}
	}
	return reply.Pack()
}

func typeOf(body dnsmessage.ResourceBody) dnsmessage.Type {
	switch body.(type) {
	case *dnsmessage.AResource:
		return dnsmessage.TypeA
	case *dnsmessage.AAAAResource:
		return dnsmessage.TypeAAAA
	}
	return dnsmessage.TypeSRV
}

// SRV returns an SRV record for target and port. The target must end with a dot.
func SRV(target string, port uint16) *dnsmessage.SRVResource {
	return &dnsmessage.SRVResource{Target: dnsmessage.MustNewName(target), Port: port}
}
