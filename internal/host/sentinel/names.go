package sentinel

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/rpc/door"
)

// defaultName is the name that the examples of Redis use, and the default of many libraries.
const defaultName = "mymaster"

// Name is a master name, and the database of the stand-alone port that it stands for.
type Name struct {
	Text     string
	Database int
}

// ParseNames returns all names that a Sentinel offers: the entries, followed by db0 to db15. An entry is NAME=DATABASE,
// or NAME for database 0. Without entries, the first name is mymaster.
func ParseNames(entries []string) ([]Name, error) {
	if len(entries) == 0 {
		entries = []string{defaultName}
	}
	var chosen, numbered []Name
	for db := range door.Databases {
		numbered = append(numbered, Name{"db" + strconv.Itoa(db), db})
	}
	for _, entry := range entries {
		name, err := parseName(entry)
		if err != nil {
			return nil, err
		}
		same := func(other Name) bool { return other.Text == name.Text }
		if slices.ContainsFunc(chosen, same) {
			return nil, fmt.Errorf("the name %q is listed twice", name.Text)
		}
		if i := slices.IndexFunc(numbered, same); i >= 0 {
			return nil, fmt.Errorf("the name %q always exists, and stands for database %d; choose another name", name.Text, i)
		}
		chosen = append(chosen, name)
	}
	return append(chosen, numbered...), nil
}

func parseName(entry string) (Name, error) {
	text, number, hasNumber := strings.Cut(entry, "=")
	name := Name{Text: strings.TrimSpace(text)}
	// Clients split events at spaces, and the lines of INFO at commas.
	if name.Text == "" || strings.ContainsFunc(name.Text, func(r rune) bool { return r <= ' ' || r > '~' || r == ',' }) {
		return Name{}, fmt.Errorf("%q must have the form NAME or NAME=DATABASE, such as harbor=2, with a name of ASCII characters and no spaces", entry)
	}
	if !hasNumber {
		return name, nil
	}
	db, err := strconv.Atoi(strings.TrimSpace(number))
	if err != nil || db < 0 || db >= door.Databases {
		return Name{}, fmt.Errorf("%q must end with a database from 0 to %d, as numbered on the --resp-single port", entry, door.Databases-1)
	}
	name.Database = db
	return name, nil
}
