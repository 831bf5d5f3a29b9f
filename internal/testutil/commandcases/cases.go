// Package commandcases has a short example of every Redis command. Semicolons and newlines separate the cases.
// TestEveryCommandHasAFullStoreCase in internal/host checks that no command is missing.
package commandcases

// Keys has at least one case for each command on keys. A word that starts with @ is a key of that case alone, and names
// its type. The keys @new and @far do not exist, and @far has another hash tag. PAYLOAD is a reply to DUMP. Every write
// changes its key.
const Keys = `append @str x; bitcount @str; bitfield @str set u8 0 7; bitfield_ro @str get u8 0; bitop not @new @str
	bitpos @str 1; decr @str; decrby @str 2; digest @str; get @str; getbit @str 1; getdel @str; getex @str ex 1000
	getex @str persist; getrange @str 0 1; getset @str x; incr @str; incrby @str 2; incrbyfloat @str 0.5; mget @str
	mset @new x; msetnx @new x; psetex @new 100000 x; set @new x; setbit @str 99 1; setex @new 1000 x; setnx @new x
	setrange @str 9 x; strlen @str; substr @str 0 1
	copy @str @new; del @list @str; delex @str ifeq 1; delifeq @str 1; exists @str; expire @list 1000; expire @str 9999 gt
	expireat @str 9999999999; expiretime @str; memory usage @list; persist @str; pexpire @str 1000000
	pexpireat @str 9999999999999; pexpiretime @str; pttl @str; touch @str; ttl @str; type @str; unlink @hash
	rename @str @new; rename @list @new; rename @stream @str; renamenx @zset @new; rename @str @far; rename @hash @far
	dump @str; dump @stream; restore @new 0 PAYLOAD
	hdel @hash m1; hexists @hash m1; hget @hash m1; hgetall @hash; hincrby @hash n 1; hincrbyfloat @hash n 1; hkeys @hash
	hlen @hash; hmget @hash m1; hmset @hash n 1; hrandfield @hash; hscan @hash 0; hset @hash n 1; hsetnx @hash n 1
	hsetex @hash keepttl fields 1 n 1; hstrlen @hash m1; hvals @hash
	blmove @list @new left left 1; blmpop 1 1 @list left; blpop @list 1; brpop @list 1; brpoplpush @list @new 1
	lindex @list 0; linsert @list before m1 x; llen @list; lmove @list @new left left; lmpop 1 @list left; lpop @list 2
	lpos @list m1; lpush @list x; lpushx @list x; lrange @list 0 1; lrem @list 0 m1; lset @list 0 x; ltrim @list 1 -2
	rpop @list; rpoplpush @list @new; rpush @list x; rpushx @list x
	sadd @set x; scard @set; sdiff @set @new; sdiffstore @new @set; sinter @set; sintercard 1 @set; sinterstore @new @set
	sismember @set m1; smembers @set; smismember @set m1; smove @set @new m1; spop @set; srandmember @set; srem @set m1
	sscan @set 0; sunion @set; sunionstore @new @set
	bzmpop 1 1 @zset min; bzpopmax @zset 1; bzpopmin @zset 1; zadd @zset 1 x; zcard @zset; zcount @zset 0 1; zdiff 1 @zset
	zdiffstore @new 1 @zset; zincrby @zset 1 x; zinter 1 @zset; zintercard 1 @zset; zinterstore @new 1 @zset
	zlexcount @zset - +; zmpop 1 @zset min; zmscore @zset m1; zpopmax @zset; zpopmin @zset; zrandmember @zset
	zrange @zset 0 1; zrangebylex @zset - +; zrangebyscore @zset 0 1; zrangestore @new @zset 0 1; zrank @zset m1
	zrem @zset m1; zremrangebylex @zset [m1 [m2; zremrangebyrank @zset 0 1; zremrangebyscore @zset 0 0
	zrevrange @zset 0 1; zrevrangebylex @zset + -; zrevrangebyscore @zset 1 0; zrevrank @zset m1; zscan @zset 0
	zscore @zset m1; zunion 1 @zset; zunionstore @new 1 @zset
	pfadd @hll x; pfcount @hll; pfmerge @new @hll
	xack @stream g 1-1; xadd @stream * f v; xautoclaim @stream g other 0 0; xclaim @stream g other 0 1-1; xdel @stream 1-2
	xgroup create @stream h 0; xgroup createconsumer @stream g other; xgroup delconsumer @stream g c
	xgroup destroy @stream g; xgroup setid @stream g 0; xinfo consumers @stream g; xinfo groups @stream
	xinfo stream @stream; xlen @stream; xpending @stream g; xrange @stream - +; xread streams @stream 0
	xreadgroup group g other streams @stream >; xreadgroup group g c streams @stream 0; xrevrange @stream + -
	xreadgroup group g c block 1000 noack streams @stream >; xsetid @stream 9-9; xtrim @stream maxlen 1`

// Others has a case for each remaining command. Some of them reply with an error.
const Others = `acl whoami; asking; auth x; bgsave; client getname; client id; client info; client kill id 0; client list
	client no-evict on; client no-touch on; client reply on; client setinfo lib-name x; client setname x
	client caching yes; client tracking off; cluster countkeysinslot 1; cluster getkeysinslot 1 1; cluster info; cluster keyslot k
	cluster myid; cluster nodes; cluster shards; cluster slots; command count; command docs get; command getkeys get k
	command info get; command list; config get maxmemory; config resetstat; config set x y; dbsize; discard; echo x
	eval return 0; eval_ro return 0; evalsha x 0; evalsha_ro x 0; exec; function flush; hello; info; keys none; lastsave
	latency latest; latency reset; module list; multi; ping; psubscribe c; publish c x; pubsub channels; pubsub numpat
	pubsub numsub; pubsub shardchannels; pubsub shardnumsub; punsubscribe; quit; randomkey; readonly; readwrite; reset
	role; save; scan 0; script exists x; script flush; script kill; script load return; select 1; slowlog get; slowlog len
	slowlog reset; spublish c x; ssubscribe c; subscribe c; sunsubscribe; time; unsubscribe; unwatch; wait 0 0; watch k
	flushdb; flushall`
