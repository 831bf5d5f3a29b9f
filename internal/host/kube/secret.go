package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/chordkv/chord/internal/base/errlike"
)

// secretKey is the key of the ring secret in its Secret.
const secretKey = "secret"

// ErrRefused means that the objects in the namespace do not fit the release. A retry cannot help.
var ErrRefused = errors.New("refused")

// EnsureRingSecret stores value as the secret of the ring with the given name, unless that ring has or had a secret.
func (a *API) EnsureRingSecret(ctx context.Context, name, value string) (created bool, err error) {
	var secret struct{ Data map[string]string }
	err = a.do(ctx, http.MethodGet, "/api/v1", "secrets/"+url.PathEscape(name), nil, &secret)
	switch {
	case err == nil && secret.Data[secretKey] == "":
		return false, errlike.New(ErrRefused, "the Secret %s exists, but has no key %q for the ring secret; give the ring another name with fullnameOverride, or add that key with the output of: openssl rand -hex 32", name, secretKey)
	case err == nil:
		return false, nil
	case statusOf(err) == http.StatusForbidden: // chart 0.1.0 permits only the creation
		return a.CreateSecret(ctx, name, secretKey, value)
	case statusOf(err) != http.StatusNotFound:
		return false, fmt.Errorf("read the Secret %s: %w", name, err)
	}

	// The StatefulSet alone proves nothing, because the plain manifest creates it together with the Job.
	var set struct{ Status struct{ ReadyReplicas int } }
	err = a.do(ctx, http.MethodGet, "/apis/apps/v1", "statefulsets/"+url.PathEscape(name), nil, &set)
	if err != nil && statusOf(err) != http.StatusNotFound {
		return false, fmt.Errorf("read the StatefulSet %s: %w", name, err)
	}
	if set.Status.ReadyReplicas > 0 {
		return false, errlike.New(ErrRefused, "the ring is running, but its Secret %s is missing, and its servers would not start with a new one; re-create it with the key %q and the output of: kubectl exec %[1]s-0 -- chordd secret --secret-file /secret/secret", name, secretKey)
	}
	return a.CreateSecret(ctx, name, secretKey, value)
}

// CheckFormerName fails if a ring has volumes under its former name, because it would start on empty ones. It repeats
// the chart's template chord.validateFormerName, for tools that render the chart without access to the cluster.
func (a *API) CheckFormerName(ctx context.Context, former, name string) error {
	var claim struct {
		Metadata struct{ Labels map[string]string }
	}
	claimName := "data-" + former + "-0"
	err := a.do(ctx, http.MethodGet, "/api/v1", "persistentvolumeclaims/"+url.PathEscape(claimName), nil, &claim)
	if err != nil && statusOf(err) != http.StatusNotFound {
		return fmt.Errorf("read the volume claim %s: %w", claimName, err)
	}
	if labels := claim.Metadata.Labels; labels["app.kubernetes.io/name"] != former || labels["app.kubernetes.io/instance"] != "" {
		return nil
	}
	return errlike.New(ErrRefused, "the volume claim %s belongs to a ring named %s; set the subchart's fullnameOverride to %[2]s to keep that ring, or to %s for a separate ring", claimName, former, name)
}
