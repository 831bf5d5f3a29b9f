package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/rpc/access"
)

// TestInstalledSecret checks that the commands find the secret through the installed configuration, and that flags,
// variables and ./chord-data take precedence.
func TestInstalledSecret(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	keep := func(dir string, secret access.Secret) {
		secrets := []access.Secret{secret}
		write(filepath.Join(dir, access.FileName), string((&access.File{Secrets: secrets, Names: access.NewKeys(secrets).Names()}).Encode()))
	}
	check := func(installed, environ, args string, wantCode int, want string) {
		t.Helper()
		var out bytes.Buffer
		code := run(t.Context(), environment{args: strings.Fields("secret " + args), environ: strings.Fields(environ), installed: installed, stdout: &out, stderr: &out})
		if code != wantCode || !strings.Contains(out.String(), want) {
			t.Errorf("%s %s %s: exit code %d, %q, want %d, %q", installed, environ, args, code, out.String(), wantCode, want)
		}
	}
	inData, inFile, local := access.Secret{1}, access.Secret{2}, access.Secret{3}
	keep("data", inData)
	write("secret", inFile.Hex())
	write("data.yaml", "data: data\n")
	write("file.yaml", "data: data\nsecret-file: secret\n")
	write("broken.yaml", "data: [\n")

	check("data.yaml", "", "", cli.ExitOK, inData.Hex())
	check("file.yaml", "", "", cli.ExitOK, inFile.Hex())
	check("file.yaml", "", "--data data", cli.ExitOK, inData.Hex())
	check("file.yaml", "CHORDD_DATA=data", "", cli.ExitOK, inData.Hex())
	check("data.yaml", "CHORDD_CONFIG=broken.yaml", "", cli.ExitOther, "broken.yaml is invalid")
	check("data.yaml", "CHORDD_CONFIG=missing.yaml", "", cli.ExitUsage, "missing.yaml")

	keep(defaultData, local)
	check("file.yaml", "", "", cli.ExitOK, local.Hex())
	check("broken.yaml", "", "", cli.ExitOK, local.Hex())
	check("data.yaml", "CHORDD_CONFIG=file.yaml", "", cli.ExitOK, inFile.Hex())
}
