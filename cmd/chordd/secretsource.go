package main

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/typed"
	"github.com/chordkv/chord/rpc/access"
)

// secretSource is where a command finds the secrets of the ring.
type secretSource struct{ data, file string }

const (
	defaultData = "./chord-data"   // of a chordd without --data
	packageData = "/var/lib/chord" // of the Debian package
)

// usualData holds the data directories in which the commands look for a secret without being told to.
var usualData = []string{defaultData, packageData}

func (s *secretSource) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.data, flagData, "", "data `DIR` of a server in the ring (default: "+defaultData+", then the data directory or secret file in "+connect.InstalledConfig+", then "+packageData+")")
	cmd.Flags().StringVar(&s.file, flagSecretFile, "", "read the ring's secret from `FILE` instead of from a data directory")
}

// read returns the secrets. As for the server, flags override the environment, which overrides the configuration file.
func (s secretSource) read(env environment) ([]access.Secret, error) {
	if s != (secretSource{}) {
		return firstSecrets(s)
	}
	var config string
	variables := map[string]*string{envVariable(flagData): &s.data, envVariable(flagSecretFile): &s.file, envVariable(flagConfig): &config}
	for _, variable := range env.environ {
		name, value, _ := strings.Cut(variable, "=")
		if to := variables[name]; to != nil {
			if err := typed.Path(value); err != nil {
				return nil, cli.Usagef("environment: %s=%q: %v", name, value, err)
			}
			*to = value
		}
	}
	if s != (secretSource{}) {
		return firstSecrets(s)
	}
	return unnamedSecrets(config, env.installed)
}

// unnamedSecrets looks for the secrets in the usual places. The user's configuration file, if any, replaces them all.
func unnamedSecrets(config, installed string) ([]access.Secret, error) {
	if _, err := os.Stat(config); config != "" && err != nil {
		return nil, cli.Usagef("environment: %s: %v", envVariable(flagConfig), err)
	}
	server, err := connect.ReadInstalled(cmp.Or(config, installed))
	switch {
	case config != "" && err != nil:
		return nil, secretFailure(err)
	case config != "" && server != nil:
		return firstSecrets(secretSource{server.Data, server.SecretFile})
	case server != nil:
		return firstSecrets(slices.Compact([]secretSource{{data: defaultData}, {server.Data, server.SecretFile}, {data: packageData}})...)
	}
	secrets, missing := firstSecrets(secretSource{data: defaultData}, secretSource{data: packageData})
	if missing != nil && err != nil {
		return nil, secretFailure(err) // the file may say where the secret is
	}
	return secrets, missing
}

// firstSecrets returns the secrets of the first source that has any.
func firstSecrets(sources ...secretSource) ([]access.Secret, error) {
	var dirs []string
	hint := "Use --data to give the data directory of a server in an encrypted ring."
	for _, s := range sources {
		if s.file != "" {
			secrets, err := access.ReadSecrets(s.file)
			return secrets, secretFailure(err)
		}
		kept, err := access.ReadFile(s.data)
		if err != nil || len(kept.Secrets) > 0 {
			return kept.Secrets, secretFailure(err)
		}
		if len(kept.Names) > 0 {
			hint = "The server in " + s.data + " reads its secret from a file. Give that file with --secret-file."
		}
		dirs = append(dirs, s.data)
	}
	return nil, &cli.Failure{Exit: cli.ExitPrecondition, Message: "no ring secret found in " + strings.Join(dirs, " or "), Hint: hint}
}

// secretFailure adds advice to the error of a file that the user may not read.
func secretFailure(err error) error {
	if errors.Is(err, os.ErrPermission) {
		return &cli.Failure{Exit: cli.ExitPermission, Message: err.Error(), Hint: "Run this command as the user that runs chordd, or with sudo."}
	}
	return err
}
