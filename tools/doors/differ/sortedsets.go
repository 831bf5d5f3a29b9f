package differ

// onSortedSets is the grammar of the sorted set commands. See respCommands for the notation.
//
// Members are short, because Redis stores long members in a different order. ZRANDMEMBER always asks for all members.
// The scores are values that Redis 7.0 and later versions format identically.
var onSortedSets = grammar(`
	ZADD key score member
	ZADD key score member score member score member
	ZADD key score member score member [NX|XX]
	ZADD key NX score member score member
	ZADD key XX score member score member
	ZADD key GT CH score member score member
	ZADD key LT CH score member score member
	ZADD key INCR score member
	ZADD key zoption zoption score member
	ZADD key 0 member 0 member 0 member
	ZINCRBY key score member
	ZREM key member
	ZREM key member member member
	ZSCORE key member
	ZMSCORE key member member member
	ZCARD key
	ZRANK key member
	ZREVRANK key member
	ZCOUNT key least most
	ZLEXCOUNT key from to
	ZRANGE key index index [WITHSCORES|REV|LIMIT index index|word]
	ZRANGE key 0 -1 [WITHSCORES]
	ZRANGE key least most BYSCORE [WITHSCORES|REV|LIMIT index index|BYLEX]
	ZRANGE key from to BYLEX [REV|LIMIT 0 index|WITHSCORES]
	ZREVRANGE key index index [WITHSCORES|REV]
	ZRANGEBYSCORE key least most [WITHSCORES|LIMIT index index|word]
	ZREVRANGEBYSCORE key most least [WITHSCORES|LIMIT index index]
	ZRANGEBYLEX key from to [LIMIT 0 index]
	ZREVRANGEBYLEX key to from [LIMIT 0 index|WITHSCORES]
	ZREMRANGEBYRANK key index index
	ZREMRANGEBYSCORE key least most
	ZREMRANGEBYLEX key from to
	ZPOPMIN key
	ZPOPMAX key
	ZPOPMIN key index
	ZPOPMAX key index
	ZMPOP 1 key MIN
	ZMPOP 1 key MAX COUNT listcount [word]
	ZMPOP 2 key same MIN [COUNT listcount|word]
	ZMPOP listcount key same MAX
	BZMPOP timeout 1 key MIN [COUNT listcount]
	BZPOPMIN key timeout
	BZPOPMAX key timeout
	ZUNIONSTORE key 2 key key [WEIGHTS score score|AGGREGATE aggregate]
	ZINTERSTORE key 2 key key [WEIGHTS score score|AGGREGATE aggregate|WITHSCORES]
	ZDIFFSTORE key 2 key key [WEIGHTS score score]
	ZUNIONSTORE key index key key
	ZRANGESTORE key key index index [REV|LIMIT index index|WITHSCORES|word]
	ZRANGESTORE key key least most BYSCORE [REV|LIMIT index index|BYLEX]
	ZRANGESTORE key key from to BYLEX [REV|LIMIT 0 index]
	ZRANDMEMBER key 100 WITHSCORES
	ZSCAN key cursor [MATCH pattern|COUNT index|word]
	ZUNION 2 key key [WITHSCORES|WEIGHTS score score|AGGREGATE aggregate]
	ZINTER 2 key key [WITHSCORES|WEIGHTS score score|AGGREGATE aggregate]
	ZDIFF 2 key key [WITHSCORES|WEIGHTS score score]
	ZINTERCARD 2 key key [LIMIT index]
	ZUNION index key key key [WITHSCORES]
`)

func init() {
	for name, values := range map[string][]string{
		"score":     {"0", "-0", "1", "2", "3", "-1", "1.5", "2.25", "1e3", "0x10", "+5", "inf", "-inf", "+Infinity", "nan", "x", "", "1e999", "100000000000"},
		"member":    {"a", "b", "c", "d", "e", "f", "", "a\r\nb\x00\xff", "10"},
		"zoption":   {"NX", "XX", "GT", "LT", "CH", "INCR"},
		"least":     {"-inf", "(1", "1", "0", "1.5", "-inf", "(x", ""},
		"most":      {"+inf", "(3", "3", "inf", "(inf", "2", "x", "+inf"},
		"from":      {"-", "-", "[a", "(a", "[b", "(", "+", "b"},
		"to":        {"+", "+", "[d", "(d", "[c", "[", "-", "x"},
		"aggregate": {"SUM", "MIN", "MAX", "x"},
		"cursor":    {"0", "0", "0", "x"},
		"pattern":   {"*", "[a-c]", "?", "x*"},
	} {
		respValues[name] = values
	}
}
