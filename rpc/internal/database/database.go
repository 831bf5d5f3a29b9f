package database

import "strconv"

const (
	// Ordinary is the number of databases whose keys are spread over the ring.
	Ordinary = 16
	// All also counts the single-shard databases, whose numbers follow those of the ordinary ones.
	All = 2 * Ordinary
	// Start is what the prefixes of all databases but 0 begin with.
	Start = "\x00chord.db\x00"
)

// shardTags holds the hash tag of each single-shard database. The tags are part of the data format.
//
// The suffixes are chosen so that the slots of the first 2, 4, 8 and 16 databases are evenly spaced. Slots that are
// close together would usually have the same owner.
var shardTags = [All - Ordinary]string{
	"db16.151", "db17.587", "db18.349", "db19.172", "db20.384", "db21.304", "db22.78", "db23.206",
	"db24.471", "db25.21", "db26.125", "db27.748", "db28.850", "db29.326", "db30.132", "db31.309",
}

var prefixes = func() (list [All]string) {
	for db := 1; db < Ordinary; db++ {
		list[db] = Start + strconv.Itoa(db) + "\x00"
	}
	for i, tag := range shardTags { // ring.Tag takes the first braces, so those in the client's key have no effect
		list[Ordinary+i] = Start + "{" + tag + "}"
	}
	return list
}()

// Prefix returns the prefix under which the keys of a database are stored. It is empty for database 0.
func Prefix(db int) string {
	if db < 0 || db >= All {
		return Start + strconv.Itoa(db) + "\x00"
	}
	return prefixes[db]
}
