package main

import (
	"errors"
	"strconv"

	"github.com/spf13/pflag"
)

// devMode is the value of --dev.
type devMode int

const (
	devOff       devMode = iota
	devDefault           // a small ring with the usual settings
	devClassroom         // a ring that routes as in the Chord paper
)

const (
	classroomName   = "chord"
	originClassroom = originDev + "=" + classroomName
)

var _ pflag.Value = (*devMode)(nil)

func (m *devMode) on() bool { return *m != devOff }

// String implements pflag.Value.
func (m *devMode) String() string {
	if *m == devClassroom {
		return classroomName
	}
	return strconv.FormatBool(m.on())
}

// Set implements pflag.Value.
func (m *devMode) Set(s string) error {
	switch on, err := strconv.ParseBool(s); {
	case s == classroomName:
		*m = devClassroom
	case err != nil:
		return errors.New("the value must be true, false or " + classroomName)
	case on:
		*m = devDefault
	default:
		*m = devOff
	}
	return nil
}

// Type implements pflag.Value. The flag is shown as a switch, because its value is optional.
func (m *devMode) Type() string { return "bool" }

// adjustForClassroom replaces the defaults that are different for --dev=chord.
func (s *settings) adjustForClassroom() {
	c := &s.cfg
	for _, d := range []struct {
		name  string
		field *int
		value int
	}{
		{flagDevNodes, &c.DevNodes, 32},
		{"vnodes", &c.VNodes, 1},
		{"successors", &c.Successors, max(3, c.Replicas-1)}, // replicas are chosen from the successor list
		{"routing-peers", &c.RoutingPeers, 0},
		{"finger-candidates", &c.FingerCandidates, 1},
	} {
		replaceDefault(s, d.name, originClassroom, d.field, d.value)
	}
}
