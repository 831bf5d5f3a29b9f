package kube

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// serveAPI starts an API server that has the given routes, and returns a client with a service account for it.
func serveAPI(t *testing.T, routes *http.ServeMux) *API {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer the-token" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		routes.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	account := t.TempDir()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, text := range map[string]string{"namespace": "shop", "token": "the-token\n", "ca.crt": string(authority)} {
		if err := os.WriteFile(filepath.Join(account, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	api, err := NewAPI(host, port, account)
	if err != nil {
		t.Fatal(err)
	}
	return api
}

func TestReplicas(t *testing.T) {
	routes := http.NewServeMux()
	for name, body := range map[string]string{
		"five":    `{"spec": {"replicas": 5}}`,
		"deleted": `{"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "spec": {"replicas": 5}}`,
		"empty":   `{}`,
	} {
		routes.HandleFunc("GET /apis/apps/v1/namespaces/shop/statefulsets/"+name, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
	}
	api := serveAPI(t, routes)
	for name, want := range map[string]int{"five": 5, "deleted": 0} {
		if got, err := api.Replicas(t.Context(), name); got != want || err != nil {
			t.Errorf("%s: got %d, %v, want %d", name, got, err, want)
		}
	}
	if _, err := api.Replicas(t.Context(), "empty"); err == nil || isGone(err) {
		t.Errorf("without spec.replicas: got %v", err)
	}
	if _, err := api.Replicas(t.Context(), "other"); !isGone(err) {
		t.Errorf("a missing StatefulSet: got %v", err)
	}
}

func TestCreateSecret(t *testing.T) {
	stored := map[string]string{}
	routes := http.NewServeMux()
	routes.HandleFunc("POST /api/v1/namespaces/shop/secrets", func(w http.ResponseWriter, r *http.Request) {
		var secret struct {
			Metadata   struct{ Name string }
			StringData map[string]string
		}
		err := json.NewDecoder(r.Body).Decode(&secret)
		switch name := secret.Metadata.Name; {
		case err != nil || name == "Bad":
			http.Error(w, `{"message": "invalid name"}`, http.StatusUnprocessableEntity)
		case stored[name] != "":
			w.WriteHeader(http.StatusConflict)
		default:
			stored[name] = secret.StringData["key"]
			w.WriteHeader(http.StatusCreated)
			fmt.Fprint(w, "{}")
		}
	})
	api := serveAPI(t, routes)
	for _, value := range []string{"first", "second"} {
		if created, err := api.CreateSecret(t.Context(), "chord", "key", value); created != (value == "first") || err != nil || stored["chord"] != "first" {
			t.Errorf("%s: got created=%v, %v, and the value %q", value, created, err, stored["chord"])
		}
	}
	if _, err := api.CreateSecret(t.Context(), "Bad", "key", "value"); err == nil || !strings.Contains(err.Error(), "invalid name") {
		t.Errorf("got %v, want the API server's message", err)
	}
}
