package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/host/kube"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// The Helm chart sets these environment variables.
const (
	podVariable    = "POD"
	podUIDVariable = "POD_UID"
)

// statusTimeout limits a status request of the preStop hook.
const statusTimeout = 5 * time.Second

// variable returns the value of an environment variable, or "".
func (s environment) variable(name string) string {
	for _, entry := range s.environ {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// requirePod returns an error unless the variables of Kubernetes and the given ones are set.
func (s environment) requirePod(variables ...string) error {
	for _, name := range append([]string{"KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"}, variables...) {
		if s.variable(name) == "" {
			return cli.Usagef("the environment variable %s is not set", name).WithHint("This command runs in the pods of Chord's Helm chart.")
		}
	}
	return nil
}

// apiServer returns a client of the API server of the pod's cluster.
func (s environment) apiServer() (*kube.API, error) {
	return kube.NewAPI(s.variable("KUBERNETES_SERVICE_HOST"), s.variable("KUBERNETES_SERVICE_PORT"), kube.AccountDir)
}

// reuseVolume lets a pod that scaling up has created join as a new server.
func reuseVolume(cfg host.Config, env environment, log zerolog.Logger) error {
	uid := env.variable(podUIDVariable)
	if uid == "" || cfg.Store == host.StoreMemory {
		return nil
	}
	emptied, err := kube.ReuseVolume(cfg.Data, uid)
	if emptied {
		log.Info().Msg("the server of an earlier pod left the ring when the StatefulSet was scaled down; joining as a new server with an empty data directory")
	}
	return err
}

// newPreStopCommand returns "chordd prestop".
func newPreStopCommand(env environment) *cobra.Command {
	var from secretSource
	var server string
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "prestop",
		Short: "Wait until this Kubernetes pod may stop",
		Long: `Wait until this Kubernetes pod may stop. The Helm chart runs this command as the preStop hook of each pod.

If the StatefulSet was scaled down and no longer includes the pod, the server hands off its data and leaves the ring.
Any other pod will return, so the command waits until no other server is missing and all replicas are in sync.

The environment variables POD and POD_UID must contain the pod's name and UID.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, _, err := address.Split(server); err != nil {
				return cli.Usagef("--server: %v", err)
			}
			if timeout <= 0 {
				return cli.Usagef("--timeout must be positive, but is %v", timeout)
			}
			if from.data == "" {
				return cli.Usagef("--data must name the server's data directory")
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			return preStop(ctx, env, from, server)
		},
	}
	f := cmd.Flags()
	f.StringVar(&from.data, flagData, "", "data `DIR` of the pod's server")
	f.StringVar(&from.file, flagSecretFile, "", "read the ring's secret from `FILE` instead of from the data directory")
	f.StringVar(&server, "server", host.DefaultConfig().Listen, "`HOST:PORT` of the pod's server")
	f.DurationVar(&timeout, "timeout", 10*time.Minute, "how long to wait at most")
	env.registerCompletions(cmd, f)
	return cmd
}

func preStop(ctx context.Context, env environment, from secretSource, server string) error {
	if err := env.requirePod(podVariable, podUIDVariable); err != nil {
		return err
	}
	pod, err := kube.ParsePod(env.variable(podVariable), env.variable(podUIDVariable))
	if err != nil {
		return cli.Usagef("environment %s: %v", podVariable, err)
	}
	secrets, err := from.read(env)
	if err != nil {
		return err
	}
	token, err := access.NewKeys(secrets).NewToken(access.Grant{Role: access.Operator, Name: "prestop"}, time.Now(), 0)
	if err != nil {
		return err
	}
	// A pod without credentials for the API server must still wait for its ring.
	replicas := func(ctx context.Context, statefulSet string) (int, error) {
		api, err := env.apiServer()
		if err != nil {
			return 0, err
		}
		return api.Replicas(ctx, statefulSet)
	}
	hook := kube.PreStop{Pod: pod, Addr: server, Data: from.data, Servers: operatorOf{token.Pass()}, Replicas: replicas}
	return hook.Run(ctx)
}

// operatorOf reaches the servers of a ring. It connects anew for each request, because a restarted pod has a new IP
// address.
type operatorOf struct{ pass *access.Pass }

var _ kube.Servers = operatorOf{}

// Status implements kube.Servers.
func (o operatorOf) Status(ctx context.Context, addr string, checkReplicas bool) (*chordv1.StatusResponse, error) {
	conn, err := rpc.NewConn(addr, rpc.WithPass(o.pass)...)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return chordv1.NewAdminServiceClient(conn).Status(ctx, &chordv1.StatusRequest{CheckReplicas: checkReplicas})
}

// Leave implements kube.Servers.
func (o operatorOf) Leave(ctx context.Context, addr string) error {
	conn, err := rpc.NewConn(addr, rpc.WithPass(o.pass)...)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = chordv1.NewAdminServiceClient(conn).Leave(ctx, &chordv1.LeaveRequest{})
	return err
}

// newCreateSecretCommand returns "chordd create-secret".
func newCreateSecretCommand(env environment) *cobra.Command {
	var former string
	cmd := &cobra.Command{
		Use:   "create-secret NAME",
		Short: "Store a new ring secret in a Kubernetes Secret, unless it exists",
		Long: `Generate a ring secret, and store it under the key "secret" in the Kubernetes Secret NAME of this pod's namespace. If
that Secret exists, it stays unchanged. The Helm chart runs this command in a Job before each installation and upgrade.

The command exits with code 2 if the Secret lacks that key, or if it is missing while the StatefulSet NAME has ready pods.`,
		ValidArgsFunction: cobra.NoFileCompletions,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return cli.Usagef("create-secret: this command takes one argument, the name of the Secret")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			err := createSecret(cmd.Context(), env, args[0], former)
			if errors.Is(err, kube.ErrRefused) {
				return cli.Usagef("%v", err) // the Job is not retried after this exit code
			}
			return err
		},
	}
	cmd.Flags().StringVar(&former, "former-name", "", "fail if the namespace has the volumes of a ring with this `NAME`")
	env.registerCompletions(cmd, cmd.Flags())
	return cmd
}

func createSecret(ctx context.Context, env environment, name, former string) error {
	if err := env.requirePod(); err != nil {
		return err
	}
	api, err := env.apiServer()
	if err != nil {
		return err
	}
	if former != "" {
		if err := api.CheckFormerName(ctx, former, name); err != nil {
			return err
		}
	}
	created, err := api.EnsureRingSecret(ctx, name, access.NewSecret().Hex())
	switch {
	case err != nil:
	case created:
		_, err = fmt.Fprintf(env.stdout, "created the Secret %s\n", name)
	default:
		_, err = fmt.Fprintf(env.stdout, "the Secret %s exists, and was not changed\n", name)
	}
	return err
}
