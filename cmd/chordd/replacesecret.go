package main

import (
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc/access"
)

// replaceSecret implements "chordd secret --replace". The new secret stays in the data directory, where chord and
// "chordd token" look for it. The directory is never guessed, because the command locks a server out of its ring.
func replaceSecret(env environment, from secretSource) error {
	if from.data == "" || from.file != "" {
		return cli.Usagef("secret: --replace needs --data, and does not change a secret file").WithHint("For example: chordd secret --replace --data %s", defaultData)
	}
	kept, err := access.ReadFile(from.data)
	if err != nil {
		return secretFailure(err)
	}
	if len(kept.Secrets) == 0 {
		return &cli.Failure{
			Exit: cli.ExitPrecondition, Message: "no ring secret found in " + from.data,
			Hint: "If the server runs with --secret-file, write a new secret to that file, and delete its " + access.FileName + ".",
		}
	}
	kept.Secrets = []access.Secret{access.NewSecret()}
	kept.Names, kept.Replaced = access.NewKeys(kept.Secrets).Names(), time.Now().UTC().Truncate(time.Second)
	if err := store.KeepStopped(from.data, access.FileName, kept.Encode()); err != nil {
		return secretFailure(err)
	}
	fmt.Fprint(env.stderr, `Replaced the secret. Do the same on all other servers. Then start one server without a token, and run
"chordd token" there. That server must accept connections, so it cannot be a guest behind NAT. Start the
others with that token, and with --join set to the first.
`)
	return nil
}
