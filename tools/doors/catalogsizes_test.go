package doors_test

import (
	"go/constant"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maxValue is the value limit of the ring under test.
const maxValue = 1 << 20

// byteThresholds lists, by package, the constants at which a value, a reply or a commit takes a different code path.
// Limits above which Chord refuses a command are not listed, because Redis has no reply to compare.
var byteThresholds = map[string]string{
	"internal/redis":            "freeReply",
	"internal/redis/collection": "maxPageBytes longName maxSmallBytes maxBatch",
	"internal/redis/program":    "maxBatchReplies",
	"internal/redis/quota":      "Allowance modest",
	"internal/redis/stream":     "NodeBytes",
	"node/internal/serve":       "tinyReply maxInlineReply largeValue maxSpanBytes maxOverlapBytes maxSegmentBytes maxStepBytes maxBatchBytes",
	"node/kv":                   "MaxReceiptsBytes",
	"rpc/door":                  "freeValue LargeValue smallBuffer keptBuffer piece maxRunReplies",
	"rpc/internal/frames":       "readBufferBytes SmallMessage",
	"rpc/internal/wire":         "maxShared maxInlineReply PartBytes MaxBatchBytes",
	"rpc/resp":                  "maxKeptRead argStoreBytes maxAsyncQueued maxAsyncReplies maxRunBytes",
}

// countThresholds is like byteThresholds, for numbers of arguments, elements, keys and commands.
var countThresholds = map[string]string{
	"internal/redis":            "blockedCount",
	"internal/redis/collection": "maxArenaCollections maxArenaItems maxLoggedCut maxPortion removeAtOnce",
	"internal/redis/program":    "maxScanned manyKeys maxReusedItems",
	"internal/redis/request":    "freeArgs",
	"internal/redis/stream":     "NodeEntries",
	"node/internal/serve":       "maxScanned roundSize maxSpanRecords maxStepRecords",
	"rpc/door":                  "freeKeys maxReads maxAtOnce",
	"rpc/internal/wire":         "MaxBatchCalls",
	"rpc/resp":                  "maxAsyncArgs maxConcurrent argStoreArgs maxKept maxRun",
}

// waiterThresholds is like byteThresholds, for the number of clients that are blocked on one key.
var waiterThresholds = map[string]string{"rpc/resp": "minRound maxRound"}

// size holds the parameters of a scenario: the length of its values, and the number of its repetitions.
type size struct {
	bytes, count int
	everyPath    bool // even without -allsizes
}

// scales returns the lists of sizes that scenarios can name.
//
// Each size is just above one threshold, and is also the case below the next threshold. A size just below a threshold
// would not be such a case, because most thresholds apply to a value together with its encoding.
func scales(t *testing.T) map[string][]size {
	const fewBytes, few = 4, 3
	all := map[string][]size{
		"small": {{bytes: fewBytes, count: few, everyPath: true}},
		"limit": {{bytes: maxValue, count: few}},
	}
	replyBudget := constantOf(t, "internal/redis/quota", "Allowance")
	add := func(scale string, bytes, count int) {
		// Above the reply budget, a program fails and is sent again, which each path handles in its own way.
		all[scale] = append(all[scale], size{bytes: bytes, count: count, everyPath: bytes == replyBudget+1})
	}
	for _, n := range thresholds(t, byteThresholds) {
		switch {
		case n <= replyBudget:
			add("bytes", n+1, few)
		case n < maxValue:
			add("large", n+1, few)
		default: // only several values together reach it
			const part = maxValue / 5
			add("total", part, n/part+1)
		}
	}
	longestRun := constantOf(t, "rpc/resp", "maxRun")
	for _, n := range thresholds(t, countThresholds) {
		if n <= longestRun {
			add("count", replyBudget/longestRun, n+1) // the longest collections are paged, and exceed the reply budget
		} else {
			add("many", fewBytes, n+1)
		}
	}
	for _, n := range thresholds(t, waiterThresholds) {
		add("waiters", 2*replyBudget/n, n+1) // each reply fits in the budget, but those of one round do not
	}
	return all
}

// thresholds returns the distinct values of the constants in ascending order.
func thresholds(t *testing.T, constants map[string]string) (values []int) {
	for pkg, names := range constants {
		for name := range strings.FieldsSeq(names) {
			values = append(values, constantOf(t, pkg, name))
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// constantOf reads an integer constant from the source of the main module, because most thresholds are not exported.
func constantOf(t *testing.T, pkg, name string) int {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", "..", pkg, "*.go"))
	must(t, err)
	declaration := regexp.MustCompile(`(?m)^(?:const |\t)` + name + ` += (.+)`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		must(t, err)
		if strings.HasSuffix(file, "_test.go") || !strings.Contains(string(source), name) {
			continue
		}
		if match := declaration.FindSubmatch(source); match != nil {
			result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, string(match[1]))
			must(t, err)
			n, _ := constant.Int64Val(result.Value)
			return int(n)
		}
	}
	t.Fatalf("%s no longer has the constant %s; update the lists of thresholds", pkg, name)
	return 0
}
