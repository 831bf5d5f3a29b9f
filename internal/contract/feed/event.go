package feed

// Event is the kind of a Change. Servers exchange the numbers, so a new event goes at the end.
type Event uint8

// The first three events are not keyspace notifications. The others are Redis's events with the same names.
const (
	Written Event = iota // the key may have changed in any way
	Unknown              // events may be missing
	Flushed              // FLUSHDB or FLUSHALL has deleted the key, for which Redis has no event

	Del
	Expired
	Evicted
	Expire
	Persist
	RenameFrom
	RenameTo
	CopyTo
	Restore
	Set
	SetRange
	SetBit
	Append
	IncrBy
	IncrByFloat
	PFAdd
	LPush
	RPush
	LPop
	RPop
	LInsert
	LSet
	LRem
	LTrim
	HSet
	HDel
	HIncrBy
	HIncrByFloat
	SAdd
	SRem
	SPop
	SInterStore
	SUnionStore
	SDiffStore
	ZAdd
	ZIncr
	ZRem
	ZPopMin
	ZPopMax
	ZRemRangeByRank
	ZRemRangeByScore
	ZRemRangeByLex
	ZInterStore
	ZUnionStore
	ZDiffStore
	ZRangeStore
	XAdd
	XTrim
	XDel
	XSetID
	XGroupCreate
	XGroupSetID
	XGroupDestroy
	XGroupCreateConsumer
	XGroupDelConsumer
)

// events has an entry for every number, because a later release may send more events.
var events = [256]struct {
	name  string
	class byte // its letter in notify-keyspace-events
}{
	Del:                  {"del", 'g'},
	Expired:              {"expired", 'x'},
	Evicted:              {"evicted", 'e'},
	Expire:               {"expire", 'g'},
	Persist:              {"persist", 'g'},
	RenameFrom:           {"rename_from", 'g'},
	RenameTo:             {"rename_to", 'g'},
	CopyTo:               {"copy_to", 'g'},
	Restore:              {"restore", 'g'},
	Set:                  {"set", '$'},
	SetRange:             {"setrange", '$'},
	SetBit:               {"setbit", '$'},
	Append:               {"append", '$'},
	IncrBy:               {"incrby", '$'},
	IncrByFloat:          {"incrbyfloat", '$'},
	PFAdd:                {"pfadd", '$'},
	LPush:                {"lpush", 'l'},
	RPush:                {"rpush", 'l'},
	LPop:                 {"lpop", 'l'},
	RPop:                 {"rpop", 'l'},
	LInsert:              {"linsert", 'l'},
	LSet:                 {"lset", 'l'},
	LRem:                 {"lrem", 'l'},
	LTrim:                {"ltrim", 'l'},
	HSet:                 {"hset", 'h'},
	HDel:                 {"hdel", 'h'},
	HIncrBy:              {"hincrby", 'h'},
	HIncrByFloat:         {"hincrbyfloat", 'h'},
	SAdd:                 {"sadd", 's'},
	SRem:                 {"srem", 's'},
	SPop:                 {"spop", 's'},
	SInterStore:          {"sinterstore", 's'},
	SUnionStore:          {"sunionstore", 's'},
	SDiffStore:           {"sdiffstore", 's'},
	ZAdd:                 {"zadd", 'z'},
	ZIncr:                {"zincr", 'z'},
	ZRem:                 {"zrem", 'z'},
	ZPopMin:              {"zpopmin", 'z'},
	ZPopMax:              {"zpopmax", 'z'},
	ZRemRangeByRank:      {"zremrangebyrank", 'z'},
	ZRemRangeByScore:     {"zremrangebyscore", 'z'},
	ZRemRangeByLex:       {"zremrangebylex", 'z'},
	ZInterStore:          {"zinterstore", 'z'},
	ZUnionStore:          {"zunionstore", 'z'},
	ZDiffStore:           {"zdiffstore", 'z'},
	ZRangeStore:          {"zrangestore", 'z'},
	XAdd:                 {"xadd", 't'},
	XTrim:                {"xtrim", 't'},
	XDel:                 {"xdel", 't'},
	XSetID:               {"xsetid", 't'},
	XGroupCreate:         {"xgroup-create", 't'},
	XGroupSetID:          {"xgroup-setid", 't'},
	XGroupDestroy:        {"xgroup-destroy", 't'},
	XGroupCreateConsumer: {"xgroup-createconsumer", 't'},
	XGroupDelConsumer:    {"xgroup-delconsumer", 't'},
}

// Name returns the name that subscribers see, or "" if they do not see the event.
func (e Event) Name() string { return events[e].name }
