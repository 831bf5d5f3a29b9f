package main

import (
	"errors"

	"github.com/chordkv/chord/internal/host"
)

// Config holds every setting of chordd, whether it comes from a flag, the environment or a file. flags.go has the
// names.
type Config struct {
	host.Config

	LogLevel  string
	LogFormat string // auto, json or console

	Dev      devMode
	DevNodes int
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config {
	return Config{Config: host.DefaultConfig(), LogLevel: "info", LogFormat: "auto", DevNodes: 5}
}

// Validate reports every problem at once, each beginning with the name of the setting.
func (c Config) Validate() error {
	errs := []error{c.Config.Validate()}
	if c.Dev.on() {
		errs = append(errs, c.validateDev())
	}
	return errors.Join(errs...)
}
