package cluster

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

const clusterDomain = ".cluster.local."

// services plays the cluster's DNS server and kube-proxy.
type services struct {
	api *controlPlane

	mu        sync.Mutex
	records   map[string][]dnsmessage.ResourceBody // by name
	endpoints map[string][]string                  // the ready ones, by a Service's IP:PORT
	listeners map[string]net.Listener              // by a Service's IP:PORT
	turn      int
}

func startServices(t *testing.T, api *controlPlane) *services {
	s := &services{api: api, listeners: map[string]net.Listener{}}
	conn, err := net.ListenPacket("udp4", gateway+":53")
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	go s.serveDNS(conn)
	every(t, 500*time.Millisecond, s.refresh)
	return s
}

// every calls f repeatedly until the end of the test. An error is logged, because the next call retries.
func every(t *testing.T, interval time.Duration, f func() error) {
	var task sync.WaitGroup
	task.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(interval) {
			if err := f(); err != nil {
				t.Log(err)
			}
		}
	})
	t.Cleanup(task.Wait)
}

// refresh derives the DNS records and the proxies' endpoints from the Services and their EndpointSlices.
func (s *services) refresh() error {
	var list corev1.ServiceList
	var sliceList discoveryv1.EndpointSliceList
	if err := s.api.get("/api/v1/services?resourceVersion=0", &list); err != nil {
		return err
	}
	if err := s.api.get("/apis/discovery.k8s.io/v1/endpointslices?resourceVersion=0", &sliceList); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records, s.endpoints = map[string][]dnsmessage.ResourceBody{}, map[string][]string{}
	for _, service := range list.Items {
		name := service.Name + "." + service.Namespace + ".svc" + clusterDomain
		if service.Spec.ClusterIP != corev1.ClusterIPNone {
			s.addAddress(name, service.Spec.ClusterIP)
		}
		for _, slice := range sliceList.Items {
			if slice.Namespace != service.Namespace || slice.Labels[discoveryv1.LabelServiceName] != service.Name {
				continue
			}
			for _, e := range slice.Endpoints {
				if ready := e.Conditions.Ready; ready == nil || *ready {
					s.addEndpoint(name, &service, e, slice.Ports)
				}
			}
		}
	}
	for addr := range s.endpoints {
		if s.listeners[addr] == nil {
			l, err := net.Listen("tcp4", addr)
			if err != nil {
				return err
			}
			s.listeners[addr] = l
			go s.proxy(l)
		}
	}
	return nil
}

func (s *services) addAddress(name, ip string) {
	s.records[name] = append(s.records[name], &dnsmessage.AResource{A: netip.MustParseAddr(ip).As4()})
}

func (s *services) addEndpoint(name string, service *corev1.Service, e discoveryv1.Endpoint, ports []discoveryv1.EndpointPort) {
	if service.Spec.ClusterIP == corev1.ClusterIPNone {
		host := *e.Hostname + "." + name
		s.addAddress(name, e.Addresses[0])
		s.addAddress(host, e.Addresses[0])
		for _, p := range ports {
			srv := "_" + *p.Name + "._" + strings.ToLower(string(*p.Protocol)) + "." + name
			s.records[srv] = append(s.records[srv], &dnsmessage.SRVResource{Port: uint16(*p.Port), Target: dnsmessage.MustNewName(host)})
		}
		return
	}
	for _, from := range service.Spec.Ports {
		for _, to := range ports {
			if addr := fmt.Sprint(service.Spec.ClusterIP, ":", from.Port); from.Name == *to.Name {
				s.endpoints[addr] = append(s.endpoints[addr], fmt.Sprint(e.Addresses[0], ":", *to.Port))
			}
		}
	}
}

func (s *services) serveDNS(conn net.PacketConn) {
	for packet := make([]byte, 1500); ; {
		n, from, err := conn.ReadFrom(packet)
		if err != nil {
			return
		}
		var query dnsmessage.Message
		if query.Unpack(packet[:n]) != nil || len(query.Questions) != 1 {
			continue
		}
		q := query.Questions[0]
		reply := dnsmessage.Message{Header: dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true}, Questions: query.Questions}
		s.mu.Lock()
		records := s.records[q.Name.String()]
		s.mu.Unlock()
		if records == nil {
			reply.RCode = dnsmessage.RCodeNameError
		}
		for _, body := range records {
			if _, isA := body.(*dnsmessage.AResource); isA && q.Type == dnsmessage.TypeA || !isA && q.Type == dnsmessage.TypeSRV {
				reply.Answers = append(reply.Answers, dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: body})
			}
		}
		if text, err := reply.Pack(); err == nil {
			_, _ = conn.WriteTo(text, from) // the resolver retries
		}
	}
}

// proxy steers each new connection to a ready endpoint. Like kube-proxy, it never moves or closes an open connection.
func (s *services) proxy(l net.Listener) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		s.mu.Lock()
		endpoints := s.endpoints[l.Addr().String()]
		s.turn++
		turn := s.turn
		s.mu.Unlock()
		go func() {
			defer client.Close()
			if len(endpoints) == 0 {
				return
			}
			server, err := net.DialTimeout("tcp4", endpoints[turn%len(endpoints)], clientTimeout)
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(server, client)
				server.Close()
			}()
			_, _ = io.Copy(client, server)
		}()
	}
}

// resolve turns NAME.svc:PORT into IP:PORT.
func (s *services) resolve(addr string) (string, error) {
	host, port, _ := strings.Cut(addr, ":")
	s.mu.Lock()
	defer s.mu.Unlock()
	records := s.records[host+clusterDomain]
	if len(records) == 0 {
		return "", fmt.Errorf("no such host: %s", host)
	}
	s.turn++
	return netip.AddrFrom4(records[s.turn%len(records)].(*dnsmessage.AResource).A).String() + ":" + port, nil
}

// ready returns the number of ready endpoints of the Service at NAME.svc:PORT.
func (s *services) ready(addr string) int {
	resolved, _ := s.resolve(addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.endpoints[resolved])
}
