package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// AccountDir is where the kubelet mounts the credentials of a pod's service account.
const AccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

const (
	requestTimeout   = 5 * time.Second
	maxResponseBytes = 4 << 20
)

// API is a client of the API server, for the objects in the pod's own namespace.
type API struct {
	addr      string
	account   string
	namespace string
	client    *http.Client
}

// NewAPI returns a client of the API server at host and port that uses the credentials in the directory account.
func NewAPI(host, port, account string) (*API, error) {
	namespace, err := os.ReadFile(filepath.Join(account, "namespace"))
	if err != nil {
		return nil, fmt.Errorf("read the pod's service account: %w", err)
	}
	authority, err := os.ReadFile(filepath.Join(account, "ca.crt"))
	if err != nil {
		return nil, fmt.Errorf("read the pod's service account: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("%s contains no certificate", filepath.Join(account, "ca.crt"))
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	return &API{
		addr: net.JoinHostPort(host, port), account: account, namespace: strings.TrimSpace(string(namespace)),
		client: &http.Client{Transport: transport, Timeout: requestTimeout},
	}, nil
}

// Replicas returns the number of pods that a StatefulSet should have. It is 0 while the StatefulSet is being deleted.
func (a *API) Replicas(ctx context.Context, name string) (int, error) {
	var set struct {
		Metadata struct{ DeletionTimestamp string }
		Spec     struct{ Replicas *int }
	}
	err := a.do(ctx, http.MethodGet, "/apis/apps/v1", "statefulsets/"+url.PathEscape(name), nil, &set)
	switch {
	case err != nil:
		return 0, fmt.Errorf("read the StatefulSet %s: %w", name, err)
	case set.Metadata.DeletionTimestamp != "":
		return 0, nil
	case set.Spec.Replicas == nil:
		return 0, fmt.Errorf("read the StatefulSet %s: the response lacks spec.replicas", name)
	}
	return *set.Spec.Replicas, nil
}

// CreateSecret creates a Secret with one key. If a Secret of that name exists, it stays unchanged and created is false.
func (a *API) CreateSecret(ctx context.Context, name, key, value string) (created bool, err error) {
	body, err := json.Marshal(map[string]any{
		"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": name}, "stringData": map[string]string{key: value},
	})
	if err != nil {
		return false, err
	}
	err = a.do(ctx, http.MethodPost, "/api/v1", "secrets", body, new(struct{}))
	if statusOf(err) == http.StatusConflict {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("create the Secret %s: %w", name, err)
	}
	return true, nil
}

// do sends one request and decodes the response into result.
func (a *API) do(ctx context.Context, method, group, path string, body []byte, result any) error {
	token, err := os.ReadFile(filepath.Join(a.account, "token")) // the kubelet rotates it
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+a.addr+group+"/namespaces/"+a.namespace+"/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", "application/json")
	resp, err := a.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	decoder := json.NewDecoder(io.LimitReader(resp.Body, maxResponseBytes))
	if resp.StatusCode/100 == 2 {
		return decoder.Decode(result)
	}
	status := struct{ Message string }{http.StatusText(resp.StatusCode)}
	_ = decoder.Decode(&status) // a proxy's error page is not JSON
	return &statusError{resp.StatusCode, status.Message}
}

// statusError is an error response of the API server.
type statusError struct {
	code    int
	message string
}

func (e *statusError) Error() string { return fmt.Sprintf("%s (HTTP %d)", e.message, e.code) }

// statusOf returns the HTTP status code of an error response, or 0 for any other error.
func statusOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.code
	}
	return 0
}
