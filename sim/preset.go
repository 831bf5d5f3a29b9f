package sim

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/internal/input/yamlfile"
	"github.com/chordkv/chord/node"
)

// The values of Scenario.Preset.
const (
	PresetDefault = "default" // chordd's protocol
	PresetPaper   = "paper"   // the protocol of the Chord papers: fixed timers and no shortcuts
)

// UsePreset selects a preset, and replaces all protocol parameters (Scenario.Node) with the preset's values. The
// preset "chordd" has all of chordd's defaults, so it also sets VNodes, Placement, IDs and Gossip.On. Validate reports
// an unknown name.
func (s *Scenario) UsePreset(name string) {
	s.Preset, s.Node = name, presetConfig(name)
	if name == defaults.Preset {
		s.VNodes, s.Placement, s.IDs, s.Gossip.On = defaults.VNodes, defaults.Placement.String(), IDsChosen, true
	}
}

// implied returns the values of the fields that a file with the scenario's preset and peer-to-peer setting omits.
func (s *Scenario) implied() Scenario {
	base := DefaultScenario()
	base.UsePreset(s.Preset)
	if s.Node.PeerToPeer {
		base.Node = defaults.PeerToPeer(base.Node)
	}
	base.Preset, base.Node.PeerToPeer = "", false // the file must state these two
	return base
}

// presetConfig returns the protocol parameters of a preset, or the defaults if the name is unknown.
func presetConfig(name string) node.Config {
	if name == defaults.Preset {
		return defaults.Node()
	}
	c := defaultConfig()
	if name == PresetPaper {
		c.PlainMaintenance, c.PlainLookups = true, true
		c.Successors, c.RoutingPeers = 20, 0
		c.StabilizeInterval, c.FixFingersInterval, c.StabilizeQuiet = 30*time.Second, 30*time.Second, 0
		c.MinTimeout = c.RingTimeout // one attempt per RPC
	}
	return c
}

// decodeScenario reads a scenario without validating it. The preset and node.peer-to-peer provide defaults, wherever
// they stand in the text, so a text that has either is read twice.
func decodeScenario(text []byte) (Scenario, *yamlfile.Result) {
	s := DefaultScenario()
	d := scenarioFormat.Decode(text, &s)
	if s.Preset != "" || s.Node.PeerToPeer {
		s = s.implied()
		d = scenarioFormat.Decode(text, &s)
	}
	changed := changedPaths("", reflect.ValueOf(s), reflect.ValueOf(s.implied()))
	for _, path := range presetPaths() {
		if d.Has(path) && !slices.Contains(changed, path) {
			s.stated = append(s.stated, path)
		}
	}
	return s, d
}

// presetPaths returns the fields whose defaults may depend on the preset or on node.peer-to-peer.
func presetPaths() []string {
	paths := []string{"vnodes", "placement", "ids", "gossip.on"}
	for _, name := range yamlfile.FieldNames(reflect.TypeFor[node.Config]()) {
		paths = append(paths, "node."+name)
	}
	return paths
}

// Parameter is a protocol parameter, with its values written as in a scenario file.
type Parameter struct {
	Name    string // the field in the section "node"
	Value   string
	Default string // the value without a preset
}

// Parameters lists every protocol parameter in c, except the deprecated ones, which have no effect.
func Parameters(c node.Config) []Parameter {
	values, usual := reflect.ValueOf(c), reflect.ValueOf(defaultConfig())
	var list []Parameter
	for i, name := range yamlfile.FieldNames(values.Type()) {
		if !slices.Contains(ignoredSettings, name) {
			list = append(list, Parameter{name, fmt.Sprint(values.Field(i)), fmt.Sprint(usual.Field(i))})
		}
	}
	return list
}

// ParseConfig returns the protocol parameters of the scenario in text. Unlike ParseScenario, it does not validate the
// scenario, and does not need the files that the scenario refers to.
func ParseConfig(text []byte) (node.Config, error) {
	s, d := decodeScenario(text)
	if len(d.Problems) > 0 {
		return node.Config{}, &ScenarioError{File: "scenario", Problems: problemsOf(d), text: text}
	}
	return s.Node, nil
}
