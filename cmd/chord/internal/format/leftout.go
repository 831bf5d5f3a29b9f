package format

import "strings"

// leftOutWording maps phrases of the labels in Entry.LeftOut to the wording shown to users.
var leftOutWording = strings.NewReplacer(
	leftOutExpired, "expired key",
	"lease: the pair does not expire", "etcd lease, so the key has no TTL",
	leftOutFieldTTLs, "field TTLs of a Redis hash",
	deleted, "DEL of a key that the file never sets",
	tooLarge, " larger than 256 MiB",
	" with something else than text in it", " with non-string elements",
	" with elements of one that is left out", " with elements from a skipped collection",
	": rdb --command json does not tell which", ", which rdb --command json does not distinguish",
	": rdb --command json cuts its scores", ", whose scores rdb --command json truncates",
	" made by ", " created by ",
	"redis ", "Redis ",
)

// DescribeLeftOut returns the text to show for a label in Entry.LeftOut. The labels themselves never change, because
// they are the keys of "left_out" in the JSON output of "chord import".
func DescribeLeftOut(label string) string {
	if strings.HasPrefix(label, `column "`) {
		return label // the name comes from the file
	}
	if name, ok := strings.CutPrefix(label, `member "`); ok {
		return `field "` + name
	}
	return leftOutWording.Replace(label)
}

// leftOutNoValue labels an entry that only says that its key does not exist.
const leftOutNoValue = "key without a value"

// LosesData reports whether a label in Entry.LeftOut stands for something that a user could miss.
func LosesData(label string) bool {
	return label != leftOutExpired && label != deleted && label != leftOutNoValue && label != leftOutFarExpiry
}
