package redis

import (
	"strings"
	"testing"
)

// What a comparison with Redis 7.0 does not show: the order of fields, options of later versions, and what other types
// say to a hash.
func TestHashes(t *testing.T) {
	d := newDB(t)
	d.steps([][2]string{
		{"hset h a 1 b 2 a 3", ":2"},
		{"type h", "+hash"},
		{"expire h 100", ":1"},
		{"hgetall h", "*4 $1 a $1 3 $1 b $1 2"},
		{"hset h b x c ''", ":1"},
		{"hsetnx h c y", ":0"},
		{"hdel h a nosuch a", ":1"},
		{"ttl h", ":100"},
		{"hscan h 0 novalues match [bc] count 1", "*2 $1 0 *2 $1 b $1 c"},
		{"hscan h 17 match b", "*2 $1 0 *2 $1 b $1 x"},
		{"hrandfield h 5 withvalues", "*4 $1 b $1 x $1 c $0"},
		{"get h", wrongType},
		{"incr h", wrongType},
		{"append h x", wrongType},
		{"sadd h x", wrongType},
		{"mget h", "*1 $-1"},
		{"hdel h b c", ":2"},
		{"exists h", ":0"},
		{"set h plain", "+OK"},
		{"hset h a 1", wrongType},
		{"hget h a", wrongType},
		{"hscan h 0 nosuch", wrongType},
		{"set h ''", "+OK"},
		{"hlen h", wrongType},
	}...)
	d.resp3 = true
	d.steps([][2]string{
		{"hset r a 1", ":1"},
		{"hgetall r", "%1 $1 a $1 1"},
		{"hgetall nosuch", "%0"},
		{"hget r b", "_"},
		{"hrandfield r 1", "*1 $1 a"},
		{"hrandfield r -2 withvalues", "*2 *2 $1 a $1 1 *2 $1 a $1 1"},
		{"hscan r 0", "*2 $1 0 *2 $1 a $1 1"},
	}...)
}

// To compare two long texts could keep a processor busy for minutes.
func TestLongPattern(t *testing.T) {
	d := newDB(t)
	long := strings.Repeat("a", 500_000)
	d.want(":1", "sadd", "s", long)
	d.want("-ERR the pattern is longer than 1,024 bytes", "sscan", "s", "0", "match", "*"+long[:250_000]+"b")
	d.want("*2 $1 0 *0", "sscan", "s", "0", "match", "*"+long[:10]+"b")
}

func TestHashSetEx(t *testing.T) {
	newDB(t).steps([][2]string{
		{"hsetex h fxx fields 1 a 1", ":0"},
		{"exists h", ":0"},
		{"hsetex h fnx fields 2 a 1 ex 2", ":1"},
		{"expire h 100", ":1"},
		{"hsetex h keepttl fields 1 a 3", ":1"},
		{"hsetex h fields 2 a 4 b 4 fnx", ":0"},
		{"hsetex h fxx fields 2 a 4 b 4", ":0"},
		{"hsetex h fxx fields 1 ex 5", ":1"},
		{"hsetex h pxat 9 fields 1 a 4", "-" + string(errFieldTTL)},
		{"hsetex h fields 1 a 4 ex 9", "-" + string(errFieldTTL)},
		{"hsetex h fnx fxx fields 1 a 4", "-ERR syntax error"},
		{"hsetex h fields 1 a 4 b", "-ERR syntax error"},
		{"hsetex h fields 0 a 4", "-ERR invalid number of fields"},
		{"hsetex h fields 9223372036854775807 a 4", "-" + WrongArity("hsetex").Error()},
		{"hgetall h", "*4 $1 a $1 3 $2 ex $1 5"},
		{"ttl h", ":100"},
	}...)
}
