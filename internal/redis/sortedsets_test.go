package redis

import "testing"

// In RESP3 scores are numbers, and members with their scores are pairs.
func TestSortedSetsInRESP3(t *testing.T) {
	d := newDB(t)
	d.resp3 = true
	d.steps([][2]string{
		{"zadd k 1 a 2.5 b inf c", ":3"},
		{"zadd k incr 0.1 a", ",1.1"},
		{"zadd k nx incr 1 a", "_"},
		{"zincrby k -inf c", "-ERR resulting score is not a number (NaN)"},
		{"zscore k c", ",inf"},
		{"zscore k x", "_"},
		{"zmscore k a x", "*2 ,1.1 _"},
		{"zrange k 0 1 withscores", "*2 *2 $1 a ,1.1 *2 $1 b ,2.5"},
		{"zrange k 0 1", "*2 $1 a $1 b"},
		{"zrank k b withscore", "*2 :1 ,2.5"},
		{"zrevrank k b withscore", "*2 :1 ,2.5"},
		{"zrank k x withscore", "_"},
		{"zrank k b score", "-ERR syntax error"},
		{"zrank k b withscore x", "-ERR wrong number of arguments for 'zrank' command"},
		{"zscan k 0 match a", "*2 $1 0 *2 $1 a $3 1.1"},
		{"zrandmember k 9 withscores", "*3 *2 $1 c ,inf *2 $1 b ,2.5 *2 $1 a ,1.1"},
		{"zpopmin k", "*2 $1 a ,1.1"},
		{"zpopmax k 1", "*1 *2 $1 c ,inf"},
		{"zpopmin k 5", "*1 *2 $1 b ,2.5"},
		{"zpopmin k", "*0"},
		{"exists k", ":0"},
	}...)
}

// In RESP2 it is one list, also where nothing is null.
func TestSortedSetsInRESP2(t *testing.T) {
	d := newDB(t)
	d.steps([][2]string{
		{"zadd k 1 a 2 b 3 c 4 d", ":4"},
		{"zrank k x withscore", "*-1"},
		{"zrank k a withscore", "*2 :0 $1 1"},
		{"zrange k 0 0 withscores", "*2 $1 a $1 1"},
		{"zrange k (1 +inf byscore limit 1 2", "*2 $1 c $1 d"},
		{"zrange k (4 -inf byscore rev limit 1 -1", "*2 $1 b $1 a"},
		{"zrange k + - bylex rev limit 1 2", "*2 $1 c $1 b"},
		{"zrangebylex k - + limit 5 1", "*0"},
		{"zrangebylex k - + limit -1 1", "*0"},
		{"zrange k 0 1 limit 0 1", "-ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX"},
		{"zrange k 0 0 limit 9 -1", "*1 $1 a"},
		{"zrandmember k -9223372036854775807", "-" + string(ErrReplyTooLarge)},
		{"zrandmember x", "$-1"},
		{"zrandmember x 3", "*0"},
		{"zrandmember x -3", "*0"},
	}...)
}
