package differ

// onSets is the grammar of the set commands. See respCommands for the notation.
var onSets = grammar(`
	SADD key field
	SADD key field number
	SADD key field field [field|value|number]
	SREM key field [field|field]
	SISMEMBER key field
	SMISMEMBER key field [field|field]
	SMEMBERS key
	SCARD key
	SINTER key [key|key]
	SINTER key key
	SUNION key [key|key]
	SDIFF key [key|key]
	SDIFF key key
	SINTERCARD 1 key [LIMIT limit|word]
	SINTERCARD 2 key key [LIMIT limit|LIMIT limit]
	SINTERCARD limit key key
	SINTERSTORE key key [key|key]
	SUNIONSTORE key key [key|key]
	SDIFFSTORE key key key
	SPOP key everything [word]
	SRANDMEMBER key everything [word]
	SSCAN key start COUNT everything [MATCH like|COUNT everything|TYPE word|word]
`)
