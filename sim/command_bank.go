package sim

import (
	"slices"
	"strconv"

	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// bank is a few accounts under one hash tag, whose balances add up to 0. A transfer changes two accounts, and counts
// itself in two further keys. A reader that saw part of a transfer would find a wrong total or two different counts. A
// reader of single keys would find that the count goes backward.
type bank struct{ *sequence }

const accounts = 4

// transferScript also deletes keys, because a journal holds deletes in another form than puts. Each run
// creates a ticket, deletes the previous ticket, and stores the name of that one in KEYS[6].
const transferScript = `
local previous = redis.call('getset', KEYS[5], ARGV[2])
redis.call('set', ARGV[2], '')
if previous then
	redis.call('del', previous)
	redis.call('set', KEYS[6], previous)
end
if redis.call('decrby', KEYS[3], ARGV[1]) == 0 then redis.call('del', KEYS[3]) end
redis.call('incrby', KEYS[4], ARGV[1])
redis.call('incr', KEYS[2])
return redis.call('incr', KEYS[1])`

func (b *bank) count(i int) string   { return b.name + ":count-" + strconv.Itoa(i) }
func (b *bank) account(i int) string { return b.name + ":account-" + strconv.Itoa(i) }

func (b *bank) act(c *command) {
	from, amount := c.rand.IntN(accounts), int64(1+c.rand.IntN(2))
	keys := []string{b.count(0), b.count(1), b.account(from), b.account((from + 1 + c.rand.IntN(accounts-1)) % accounts)}
	home := keys[c.rand.IntN(len(keys))] // any key of a program may address it
	switch draw := c.rand.IntN(20); {
	case draw < 5:
		c.what = "a transfer in MULTI"
		steps := []program.Step{
			redisCall("incr", keys[0]), redisCall("decrby", keys[2], amount), redisCall("incrby", keys[3], amount), redisCall("incr", keys[1]),
		}
		if limit := b.all.r.s.Node.MaxValueBytes; draw == 0 && limit <= maxPaddedValueBytes {
			c.what, c.large = "a large transfer", true
			steps = slices.Insert(steps, 2, b.pad(limit*3/4))
		}
		b.increment(c, home, program.Program{Steps: steps})
	case draw < 8:
		c.what = "a transfer in a script"
		step := script(transferScript, append(keys, b.name+":newest", b.name+":deleted"), amount, b.name+":ticket-"+strconv.Itoa(c.Number))
		b.increment(c, home, program.Program{Steps: []program.Step{step}})
	case draw < 10:
		b.transferWatched(c, keys, amount)
	case draw < 12:
		b.transferTxn(c, keys, amount)
	case draw < 15:
		b.get(c, keys[c.rand.IntN(2)])
	case draw < 17:
		b.getTicket(c)
	default:
		b.read(c)
	}
}

// maxPaddedValueBytes is the largest Config.MaxValueBytes at which some transfers are large enough for a staged
// journal. Above it, they would take too much time.
const maxPaddedValueBytes = 64 << 10

// pad returns a step that overwrites three keys with values of the given size.
func (b *bank) pad(bytes int) program.Step {
	const source = "for _, key in ipairs(KEYS) do redis.call('set', key, string.rep('x', ARGV[1])) end return 0"
	return script(source, []string{b.name + ":pad-0", b.name + ":pad-1", b.name + ":pad-2"}, bytes)
}

// transferWatched computes the new balances at the client, so only WATCH keeps the total right.
func (b *bank) transferWatched(c *command, keys []string, amount int64) {
	c.what = "a transfer with WATCH"
	found := c.get(keys[2:]...)
	if found == nil {
		return
	}
	p := program.Program{Steps: []program.Step{redisCall("incr", keys[0]), redisCall("incr", keys[1])}}
	for i, change := range []int64{-amount, amount} {
		key, r := keys[2+i], &found[i]
		p.Watch = append(p.Watch, program.Watch{Key: []byte(key), Found: r.Found, Version: r.Version})
		p.Steps = append(p.Steps, redisCall("set", key, c.stored(r)+change))
	}
	b.increment(c, keys[0], p)
}

// transferTxn is a transfer by a node.OpTxn, whose conditions are the versions that the client has read.
func (b *bank) transferTxn(c *command, keys []string, amount int64) {
	c.what = "a transfer in a conditional transaction"
	floor := b.highest
	found := c.get(keys...)
	if found == nil {
		return
	}
	parts := make([]node.Op, len(keys))
	for i, change := range []int64{1, 1, -amount, amount} {
		r := &found[i]
		parts[i] = node.Op{Kind: node.OpPut, Key: []byte(keys[i]), Value: strconv.AppendInt(nil, c.stored(r)+change, 10), If: node.IfAbsent}
		if r.Found {
			parts[i].If, parts[i].Version = node.IfVersion, r.Version
		}
	}
	txn, _ := node.Txn(parts) // the keys differ and share a tag
	n := c.stored(&found[0]) + 1
	c.effects = func([]any) []int64 { return []int64{n} }
	if b.changes = append(b.changes, c); c.do(txn, true) {
		b.drew(c, floor, n)
	}
}

// getTicket reads the name of a ticket that a script has deleted, and then the ticket.
func (b *bank) getTicket(c *command) {
	c.what = "a get of a deleted ticket"
	if !c.do(node.Op{Kind: node.OpGet, Key: []byte(b.name + ":deleted")}, false) || !c.Result.Found {
		return
	}
	if ticket := c.Result.Value; c.do(node.Op{Kind: node.OpGet, Key: ticket}, false) && c.Result.Found {
		c.fail(CheckAtomic, "%v saw part of a transfer: the script has recorded the deletion of %s, but the key exists", c, ticket)
	}
}

func (b *bank) read(c *command) {
	c.what = "MGET"
	args := []any{"mget", b.count(0), b.count(1)}
	for i := range accounts {
		args = append(args, b.account(i))
	}
	floor := b.highest
	replies := c.query(b.count(0), redisCall(args...))
	if replies == nil {
		return
	}
	values, total := listOf(replies[0]), int64(0)
	for _, balance := range values[2:] {
		total += c.integer(balance)
	}
	if values[0] != values[1] || total != 0 {
		c.fail(CheckAtomic, "%v saw part of a transfer: the counts are %v, and the balances are %v", c, values[:2], values[2:])
	}
	b.saw(c, floor, c.integer(values[0]))
}
