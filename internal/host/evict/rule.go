package evict

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/input/typed"
	"github.com/chordkv/chord/rpc/door"
)

// Policy selects the keys to evict. The names are those of Redis's maxmemory-policy.
type Policy string

// The policies. Those that begin with "volatile" evict only keys that have a TTL.
const (
	AllKeysLRU     Policy = "allkeys-lru"
	AllKeysLFU     Policy = "allkeys-lfu"
	AllKeysRandom  Policy = "allkeys-random"
	VolatileLRU    Policy = "volatile-lru"
	VolatileLFU    Policy = "volatile-lfu"
	VolatileRandom Policy = "volatile-random"
	VolatileTTL    Policy = "volatile-ttl"
	NoEviction     Policy = "noeviction"
)

var policies = []Policy{AllKeysLRU, AllKeysLFU, AllKeysRandom, VolatileLRU, VolatileLFU, VolatileRandom, VolatileTTL, NoEviction}

// mayEvict reports whether the policy may evict a key with the given expiry time.
func (p Policy) mayEvict(expires int64) bool {
	return strings.HasPrefix(string(p), "allkeys") || p != NoEviction && expires != 0
}

// minBound catches a size whose unit was left out.
const minBound = 1 << 20

// Rule bounds one database.
type Rule struct {
	DB     int
	Bytes  int64 // in the whole ring, without replicas
	Policy Policy
}

// String returns the rule in the form that Parse reads.
func (r Rule) String() string { return fmt.Sprintf("%d=%d,%s", r.DB, r.Bytes, r.Policy) }

// Rules holds at most one Rule per database, in ascending order.
type Rules []Rule

// String returns the rules in the form that Parse reads.
func (rules Rules) String() string {
	texts := make([]string, len(rules))
	for i, r := range rules {
		texts[i] = r.String()
	}
	return strings.Join(texts, ",")
}

func (rules Rules) find(db int) (Rule, bool) {
	if i := slices.IndexFunc(rules, func(r Rule) bool { return r.DB == db }); i >= 0 {
		return rules[i], true
	}
	return Rule{}, false
}

// Parse reads comma-separated rules of the form DB=SIZE or DB=SIZE,POLICY. The default policy is AllKeysLRU.
func Parse(text string) (Rules, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	var rules Rules
	wantsPolicy := false
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		number, size, isRule := strings.Cut(item, "=")
		switch policy := Policy(strings.ToLower(item)); {
		case isRule:
			r, err := parseRule(strings.TrimSpace(number), size)
			if err != nil {
				return nil, fmt.Errorf("%q: %w", item, err)
			}
			if _, twice := rules.find(r.DB); twice {
				return nil, fmt.Errorf("database %d is listed twice", r.DB)
			}
			rules = append(rules, r)
		case !wantsPolicy:
			return nil, fmt.Errorf("%q must have the form DB=SIZE or DB=SIZE,POLICY, such as 1=4GiB,allkeys-lfu", item)
		case !slices.Contains(policies, policy):
			return nil, fmt.Errorf("the policy must be one of %v, but is %q", policies, item)
		default:
			rules[len(rules)-1].Policy = policy
		}
		wantsPolicy = isRule
	}
	slices.SortFunc(rules, func(a, b Rule) int { return a.DB - b.DB })
	return rules, nil
}

func parseRule(number, size string) (Rule, error) {
	db, err := strconv.Atoi(number)
	if err != nil || db < 0 || db >= door.AllDatabases {
		return Rule{}, fmt.Errorf("the database must be a number from 0 to %d", door.AllDatabases-1)
	}
	bytes, err := typed.Bytes(size)
	if err != nil {
		return Rule{}, err
	}
	if bytes < minBound {
		return Rule{}, fmt.Errorf("the size must be at least 1MiB, but is %d bytes", bytes)
	}
	return Rule{DB: db, Bytes: bytes, Policy: AllKeysLRU}, nil
}
