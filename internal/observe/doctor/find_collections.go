package doctor

import (
	"fmt"
	"strings"
)

func corruptCollections(x *exam) []Finding {
	if len(x.Corrupt) == 0 {
		return nil
	}
	keys := make([]string, len(x.Corrupt))
	for i, key := range x.Corrupt {
		keys[i] = fmt.Sprintf("%q", key)
	}
	what := "1 collection is corrupt"
	if len(keys) > 1 {
		what = fmt.Sprintf("%d collections are corrupt", len(keys))
	}
	return []Finding{{
		What: what, Why: "pages are missing or out of date in " + strings.Join(keys, ", "),
		Do: []Step{
			{Text: `delete each of these keys with DEL or "chord del", then re-create it or import it from an earlier export`},
			{Text: "to save all other keys, export them; the export skips the corrupt keys", Command: "chord export intact.jsonl"},
		},
	}}
}
