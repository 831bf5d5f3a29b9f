package differ

// onHashes is the grammar of the hash commands. See respCommands for the notation.
var onHashes = grammar(`
	HSET key field value
	HSET key field number
	HSET key field value [field number|field value|field]
	HMSET key field number [field value|field]
	HSETNX key field value
	HGET key field
	HMGET key field [field|field]
	HGETALL key
	HDEL key field [field|field]
	HEXISTS key field
	HLEN key
	HKEYS key
	HVALS key
	HSTRLEN key field
	HINCRBY key field number
	HINCRBYFLOAT key field addend
	HRANDFIELD key everything [WITHVALUES|word]
	HSCAN key start COUNT everything [MATCH like|COUNT everything|TYPE word|word]
`)
