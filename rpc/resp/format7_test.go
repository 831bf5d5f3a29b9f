package resp

import (
	"path"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// In data format 7, which has other journals and no collection logs, commands have the same effects and replies. See
// formatOf.
func TestFormat7(t *testing.T) {
	runAgain(t, TestScripts, TestTransactions, TestWatch, TestSeveralKeys, TestExecOnSeveralKeys, TestDrainFullStore, TestPageLost, TestPagesShared)
	if testtier.Pick(false, true) {
		runAgain(t, TestTransactionsAreAtomic, TestRemovalFreesSpace)
	}
}

// runAgain runs other tests as subtests of t.
func runAgain(t *testing.T, tests ...func(*testing.T)) {
	for _, test := range tests {
		t.Run(path.Ext(runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name())[1:], test)
	}
}

// A journal of format 7 is one record, which limits the size of a transaction.
func TestFormat7TransactionLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, value := start(t).single(t), strings.Repeat("v", 800_000)
		refused := func(what, got string) {
			t.Helper()
			if !strings.Contains(got, "--max-value-bytes") || strings.Contains(got, "*") {
				t.Errorf("%s: got %.300s", what, got)
			}
			c.want(":0", "exists", "a", "b", "c")
		}
		sets := bulks("set", "a", value) + bulks("set", "b", value) + bulks("set", "c", value)
		refused("EXEC", c.say("multi\r\n"+sets+"exec\r\n"))
		refused("MSET", c.say(bulks("mset", "a", value, "b", value, "c", value)))
		refused("EVAL", c.say(bulks("eval", "for _, k in ipairs{'a', 'b', 'c'} do redis.call('set', k, ARGV[1]) end", "0", value)))

		// A pipeline is not a transaction, so it may exceed the limit.
		c.ask("set", "a", value)
		c.steps([2]string{"copy a b\r\ncopy b c\r\ncopy c d\r\ncopy d e\r\ndel b\r\nstrlen e", ":1 :1 :1 :1 :1 :800000"})
	})
}
