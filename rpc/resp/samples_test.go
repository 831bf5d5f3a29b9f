package resp

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/rpc/door"
)

// samples has one line for each command of the catalog, with its most expensive arguments. The tests of limits and of
// permissions run all of them, and fail if a command is missing. A line uses this notation:
//
//	$s $p $h $l $t $z $x   an existing string, HyperLogLog, hash, list, set, sorted set or stream with the group g
//	$n                     a key that does not exist, and differs in each repetition of the command
//	( ... )                arguments that are repeated many times; # is the number of the repetition
//	N                      the number of repetitions, plus 1
//	BIG, MAX, GLOB         a long string, the largest integer, and a pattern that is slow to match
//	PAYLOAD                the dump of a list with many empty elements
//	LASTBYTE, LASTBIT      the highest offsets that a string can have
var samples = strings.Split(strings.TrimSpace(`
append $n BIG
decr $n
decrby $n MAX
delex $s ifdeq 0123456789abcdef
delifeq $s BIG
digest $s
get $s
getdel $s
getex $s ex 1000
getrange $s 0 MAX
getset $s BIG
incr $n
incrby $n MAX
incrbyfloat $n 1e4000
mget ( $s )
mset ( $n# v )
msetnx ( $n# v )
psetex $n 100000 BIG
set $n BIG get
setex $n 1000 BIG
setnx $n BIG
setrange $n LASTBYTE x
strlen $s
substr $s 0 MAX
bitcount $s 0 MAX bit
bitfield $n set u1 LASTBIT 1 ( incrby i64 # 1 )
bitfield_ro $s ( get i64 # )
bitop xor $n ( $s )
bitpos $s 0 0 MAX bit
getbit $s LASTBIT
setbit $n LASTBIT 1
pfadd $n ( # )
pfcount ( $p )
pfmerge $n ( $p )
copy $s $n replace
del $h ( $n# )
dump $h
exists ( $s )
expire $s 1000
expireat $s 99999999999
expiretime $s
memory usage $h samples 0
persist $s
pexpire $h 100000
pexpireat $h 99999999999999
pexpiretime $h
pttl $h
rename $h $n
renamenx $h $n
restore $n 0 PAYLOAD replace
touch ( $s )
ttl $s
type $s
unlink $z ( $n# )
hdel $h ( # )
hexists $h BIG
hget $h long
hgetall $h
hincrby $n BIG MAX
hincrbyfloat $n BIG 1e4000
hkeys $h
hlen $h
hmget $h ( long )
hmset $n f BIG ( # v )
hrandfield $h -170000 withvalues
hscan $h 0 match GLOB count MAX
hset $n f BIG ( # v )
hsetnx $n f BIG
hsetex $n fields 1 f BIG
hstrlen $h long
hvals $h
blmove $l $n left right 1
blmpop 1 N ( $n# ) $l left count MAX
blpop ( $n# ) $l 1
brpop ( $n# ) $l 1
brpoplpush $l $n 1
lindex $l -1
linsert $l after missing BIG
llen $l
lmove $l $n right left
lmpop N ( $n# ) $l left count MAX
lpop $l MAX
lpos $l missing count 0
lpush $n BIG ( # )
lpushx $l BIG ( # )
lrange $l 0 MAX
lrem $l 0 missing
lset $l 0 BIG
ltrim $l 1 MAX
rpop $l MAX
rpoplpush $l $n
rpush $n BIG ( # )
rpushx $l BIG ( # )
sadd $n BIG ( # )
scard $t
sdiff $t ( $t )
sdiffstore $n $t ( $n# )
sinter ( $t )
sintercard N $t ( $t )
sinterstore $n ( $t )
sismember $t BIG
smembers $t
smismember $t ( # )
smove $t $n 1
spop $t MAX
srandmember $t -170000
srem $t ( # )
sscan $t 0 match GLOB count MAX
sunion ( $t )
sunionstore $n ( $t )
bzmpop 1 N ( $n# ) $z min count MAX
bzpopmax ( $n# ) $z 1
bzpopmin ( $n# ) $z 1
zadd $n 0 BIG ( # # )
zcard $z
zcount $z -inf +inf
zdiff N $z ( $z ) withscores
zdiffstore $n N $z ( $n# )
zincrby $n 1 BIG
zinter N $z ( $z ) withscores
zintercard N $z ( $z )
zinterstore $n N $z ( $z )
zlexcount $z - +
zmpop N ( $n# ) $z min count MAX
zmscore $z ( # )
zpopmax $z MAX
zpopmin $z MAX
zrandmember $z -170000 withscores
zrange $z 0 MAX withscores
zrangebylex $z - +
zrangebyscore $z -inf +inf withscores
zrangestore $n $z 0 MAX
zrank $z 1 withscore
zrem $z ( # )
zremrangebylex $z - +
zremrangebyrank $z 0 MAX
zremrangebyscore $z -inf +inf
zrevrange $z 0 MAX withscores
zrevrangebylex $z + -
zrevrangebyscore $z +inf -inf withscores
zrevrank $z 1 withscore
zscan $z 0 match GLOB count MAX
zscore $z BIG
zunion N $z ( $z ) withscores
zunionstore $n N $z ( $z )
xack $x g ( 1-# )
xadd $n * f BIG ( # v )
xautoclaim $x g BIG 0 0 count 1000000
xclaim $x g other 0 ( 1-# ) force
xdel $x ( 1-# )
xgroup create $n BIG 0 mkstream
xgroup createconsumer $x g BIG
xgroup delconsumer $x g c
xgroup destroy $x g
xgroup setid $x g 0
xinfo consumers $x g
xinfo groups $x
xinfo stream $x full count 0
xlen $x
xpending $x g - + MAX
xrange $x - + count MAX
xread count MAX block 1000 streams ( $x ) ( 0 )
xreadgroup group g c count MAX streams ( $x ) ( 0 )
xrevrange $x + - count MAX
xsetid $x MAX
xtrim $x maxlen 0
eval return(redis.call([[get]],KEYS[1]):rep(100)) N $s ( $s ) ( # )
eval_ro return(redis.call([[get]],KEYS[1]):rep(100)) N $s ( $s ) ( # )
evalsha SHA N $s ( $s ) ( # )
evalsha_ro SHA N $s ( $s ) ( # )
script exists ( SHA )
script flush
script kill
script load BIG
function flush
discard
exec
multi
unwatch
watch $s ( $n# )
dbsize
flushall
flushdb
keys GLOB
randomkey
scan 0 match GLOB count MAX
publish $n BIG
spublish $n BIG
subscribe ( $n# )
psubscribe ( $n#* )
ssubscribe ( $n# )
unsubscribe ( # )
punsubscribe ( # )
sunsubscribe ( # )
pubsub channels GLOB
pubsub numpat
pubsub numsub ( $n# )
pubsub shardchannels GLOB
pubsub shardnumsub ( $n# )
acl whoami
asking
auth BIG BIG
bgsave
client getname
client id
client info
client kill ( skipme yes ) id MAX
client list id ( # )
client no-evict on
client no-touch on
client reply on
client setinfo lib-name BIG
client setname BIG
client caching yes
client tracking off ( # )
cluster countkeysinslot 15891
cluster getkeysinslot 15891 MAX
cluster info
cluster keyslot BIG
cluster myid
cluster nodes
cluster shards
cluster slots
command
command count
command docs ( client )
command getkeys del ( # )
command info ( client )
command list filterby pattern GLOB
config get ( * )
config resetstat
config set ( slowlog-max-len 1000 )
echo BIG
hello 3 setname BIG
info everything ( # )
lastsave
latency latest
latency reset ( # )
module list
ping BIG
quit
readonly
readwrite
reset
role
save
select 1
slowlog get MAX
slowlog len
slowlog reset
time
wait MAX MAX
`), "\n")

// sample is a line of samples.
type sample struct {
	name  string // as in the catalog
	words []string
}

// allSamples returns a sample for each command of the catalog.
func allSamples(t *testing.T, d *Door) (all []sample) {
	lines := make(map[string][]string)
	for _, line := range samples {
		words := strings.Fields(line)
		name := words[0]
		if cmd := d.commands[name]; cmd != nil && cmd.sub != nil && len(words) > 1 {
			name += "|" + words[1]
		}
		lines[name] = words
	}
	for _, parent := range d.commands.sorted() {
		for _, cmd := range append([]command{*parent}, parent.sub...) {
			switch words := lines[cmd.Name]; {
			case words != nil:
				all = append(all, sample{cmd.Name, words})
			case cmd.Name == parent.Name+"|help":
				all = append(all, sample{cmd.Name, []string{parent.Name, "help"}})
			case cmd.sub == nil || cmd.serve != nil:
				t.Errorf("%s has no line in samples", cmd.Name)
			}
			delete(lines, cmd.Name)
		}
	}
	if len(lines) > 0 {
		t.Errorf("samples has lines for unknown commands: %s", slices.Sorted(maps.Keys(lines)))
	}
	return all
}

// expand returns the arguments of a sample. Its groups are repeated that many times, and replace fills in each word.
func (s sample) expand(times int, replace func(word string) string) (args []string) {
	for i := 0; i < len(s.words); i++ {
		if s.words[i] != "(" {
			args = append(args, replace(s.words[i]))
			if s.words[i] == "N" {
				args[len(args)-1] = strconv.Itoa(times + 1)
			}
			continue
		}
		group := s.words[i+1 : i+slices.Index(s.words[i:], ")")]
		for n := 1; n <= times; n++ {
			for _, word := range group {
				args = append(args, replace(strings.ReplaceAll(word, "#", strconv.Itoa(n))))
			}
		}
		i += len(group) + 1
	}
	return args
}

// keyTypes are the letters by which samples name existing keys.
const keyTypes = "sphltzx"

// fillKey creates the key of one of keyTypes. A collection gets that many short elements, and the long one.
func fillKey(c talk, kind rune, key string, elements int, long string) {
	adds := map[rune]sample{
		's': {words: strings.Fields("set $ BIG")},
		'p': {words: strings.Fields("pfadd $ ( # a# b# c# )")},
		'h': {words: strings.Fields("hset $ long BIG BIG v ( # v )")},
		'l': {words: strings.Fields("rpush $ ( # ) BIG")},
		't': {words: strings.Fields("sadd $ BIG ( # )")},
		'z': {words: strings.Fields("zadd $ 0 BIG ( 0 # )")},
		'x': {words: strings.Fields("xadd $ 1-1 long BIG ( # v )")},
	}
	c.ask("del", key)
	c.ask(adds[kind].expand(elements, strings.NewReplacer("$", key, "BIG", long).Replace)...)
	if kind == 'x' {
		c.ask("xgroup", "create", key, "g", "0")
		c.ask("xreadgroup", "group", "g", "c", "streams", key, ">")
	}
}

// serveOnce starts a server. The result sends a request on a new connection, and returns the start of the replies.
func serveOnce(t *testing.T, cfg door.Config) (exchange func(request string) string) {
	l := serveSockets(t, cfg)
	return func(request string) string {
		t.Helper()
		c := l.dial(t)
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(5 * time.Minute))
		go io.Copy(c, io.MultiReader(strings.NewReader(request), strings.NewReader("quit\r\n")))
		start, err := io.ReadAll(io.LimitReader(c, 256<<10))
		if err == nil {
			_, err = io.Copy(io.Discard, c)
		}
		if err != nil {
			t.Fatalf("%.100q: %v", request, err)
		}
		return string(start)
	}
}

// inMulti returns a transaction of the given requests.
func inMulti(requests ...string) string {
	return fmt.Sprintf("multi\r\n%sexec\r\n", strings.Join(requests, ""))
}
