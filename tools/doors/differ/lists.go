package differ

// onLists is the grammar of the list commands. See respCommands for the notation.
var onLists = grammar(`
	LPUSH key listvalue
	LPUSH key listvalue listvalue listvalue
	RPUSH key listvalue
	RPUSH key listvalue listvalue listvalue
	RPUSH key value
	BLPOP key timeout
	BRPOP key timeout
	BLMOVE key same LEFT RIGHT timeout
	BRPOPLPUSH key same timeout
	LPUSHX key listvalue listvalue
	RPUSHX key listvalue listvalue
	LPOP key
	RPOP key
	LPOP key listcount
	RPOP key listcount
	LPOP key listcount value
	LLEN key
	LRANGE key 0 -1
	LRANGE key 0 -1
	LRANGE key index index
	LINDEX key index
	LSET key index listvalue
	LTRIM key index index
	LINSERT key BEFORE listvalue listvalue
	LINSERT key AFTER listvalue listvalue
	LINSERT key word listvalue listvalue
	LREM key listcount listvalue
	LPOS key listvalue [RANK listrank|COUNT listcount|MAXLEN listcount|word]
	LMOVE key same LEFT RIGHT
	LMOVE key same RIGHT LEFT
	LMOVE key same LEFT LEFT
	LMOVE key same RIGHT word
	RPOPLPUSH key same
	LMPOP 1 key LEFT
	LMPOP 1 key RIGHT COUNT listcount [word]
	LMPOP 2 key same LEFT [COUNT listcount|word]
	LMPOP listcount key same RIGHT
	LMPOP 1 key word
	BLMPOP timeout 1 key LEFT [COUNT listcount]
	BLMPOP timeout listcount key same RIGHT
`)
