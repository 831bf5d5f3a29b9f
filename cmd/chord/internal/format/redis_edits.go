package format

import (
	"errors"
	"fmt"
	"math/big"
	"strconv"

	"github.com/chordkv/chord/internal/redisfloat"
	"github.com/chordkv/chord/node"
)

// redisEdits are the commands that make the new string of the old one, in its place if there is room, with the number
// of their other arguments. nil stands for no string.
var redisEdits = map[string]struct {
	args int
	edit func(old []byte, args [][]byte, most int) ([]byte, error)
}{
	"APPEND": {1, appendText}, "SETRANGE": {2, setRange}, "SETBIT": {2, setBit},
	"INCR": {0, increase(1)}, "INCRBY": {1, increase(1)}, "DECR": {0, increase(-1)}, "DECRBY": {1, increase(-1)}, "INCRBYFLOAT": {1, increaseFloat},
}

// edit carries out one of redisEdits.
func (c *redisCommands) edit(name string, args [][]byte) error {
	how := redisEdits[name]
	if len(args) != how.args+1 {
		return wrongCount(name, args)
	}
	old, err := c.find(c.db, args[0])
	if err != nil {
		return err
	}
	k := c.newKey(args[0], nil)
	switch {
	case old == nil:
		c.warnMissing(name, k.Key)
	case old.kind == hyperLogLog:
		return nil // it stays unknown
	case old.kind != "" || old.Form != node.Plain:
		return fmt.Errorf("%s %s: this key has a %s", name, QuoteKey(k.Key), old.typeName())
	case old.Value == nil:
		return nil // it stays unknown, or too long
	default:
		k.Value, k.Expires = old.Value, old.Expires
	}
	if k.Value, err = how.edit(k.Value, args[1:], c.o.maxBytes); err != nil && !errors.Is(err, errTooLong) {
		return fmt.Errorf("%s %s: %w", name, QuoteKey(k.Key), err)
	}
	if k.Value != nil || err != nil {
		c.put(c.db, k)
	}
	return nil
}

func appendText(old []byte, args [][]byte, most int) ([]byte, error) {
	if args[0] == nil || len(old)+len(args[0]) > most {
		return nil, errTooLong
	}
	if old == nil {
		old = []byte{}
	}
	return append(old, args[0]...), nil
}

func setRange(old []byte, args [][]byte, most int) ([]byte, error) {
	at, err := strconv.Atoi(string(args[0]))
	if err != nil || at < 0 {
		return nil, fmt.Errorf("%q is no place in a string", args[0])
	}
	end := at + len(args[1])
	switch {
	case args[1] == nil || end > most:
		return nil, errTooLong
	case len(args[1]) == 0:
		return old, nil
	case end > len(old):
		old = append(old, make([]byte, end-len(old))...)
	}
	copy(old[at:], args[1])
	return old, nil
}

func setBit(old []byte, args [][]byte, most int) ([]byte, error) {
	at, err := strconv.Atoi(string(args[0]))
	if bit := string(args[1]); err != nil || at < 0 || bit != "0" && bit != "1" {
		return nil, fmt.Errorf("%q, %q: want a place and a bit", args[0], args[1])
	}
	if at/8 >= most {
		return nil, errTooLong
	}
	if missing := at/8 + 1 - len(old); missing > 0 {
		old = append(old, make([]byte, missing)...)
	}
	mask := byte(0x80) >> (at % 8)
	if old[at/8] &^= mask; args[1][0] == '1' {
		old[at/8] |= mask
	}
	return old, nil
}

// increase counts as Redis does, which takes a number only as it writes one itself.
func increase(sign int64) func(old []byte, args [][]byte, most int) ([]byte, error) {
	return func(old []byte, args [][]byte, _ int) ([]byte, error) {
		numbers := []*big.Int{big.NewInt(0), big.NewInt(1)}
		for i, text := range append([][]byte{old}, args...) {
			if text == nil {
				continue
			}
			n, err := strconv.ParseInt(string(text), 10, 64)
			if err != nil || strconv.FormatInt(n, 10) != string(text) {
				return nil, fmt.Errorf("%q is no whole number of 64 bits", text)
			}
			numbers[i].SetInt64(n)
		}
		sum := numbers[1].Mul(numbers[1], big.NewInt(sign))
		if sum.Add(sum, numbers[0]); !sum.IsInt64() {
			return nil, errors.New("the sum has more than 64 bits")
		}
		return sum.Append(nil, 10), nil
	}
}

// increaseFloat counts as the port for clients of Redis does.
func increaseFloat(old []byte, args [][]byte, _ int) ([]byte, error) {
	sum := new(big.Float)
	for _, text := range [][]byte{old, args[0]} {
		if text == nil {
			continue
		}
		n, ok := redisfloat.Parse(text)
		if !ok || n.IsInf() {
			return nil, fmt.Errorf("%q is no number", text)
		}
		sum = redisfloat.Sum(sum, n)
	}
	return redisfloat.Format(sum), nil
}
