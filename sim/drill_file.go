package sim

import (
	"embed"
	"fmt"
	"strings"
)

//go:embed drills
var shippedDrills embed.FS

// Drills returns the names of the built-in model checking scenarios (see [Drill]). Pass a name to ReadDrill to load
// one.
func Drills() []string {
	entries, err := shippedDrills.ReadDir("drills")
	if err != nil {
		panic("sim: embedded drills: " + err.Error())
	}
	var names []string
	for _, e := range entries {
		names = append(names, strings.TrimSuffix(e.Name(), ".drill"))
	}
	return names
}

// ReadDrill returns the built-in drill with the given name, or an error if there is none.
func ReadDrill(name string) (*Drill, error) {
	text, err := shippedDrills.ReadFile("drills/" + name + ".drill")
	if err != nil {
		return nil, fmt.Errorf("there is no built-in drill named %q; the built-in drills are %s", name, strings.Join(Drills(), ", "))
	}
	return ParseDrill(string(text))
}
