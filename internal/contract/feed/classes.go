package feed

import "strings"

// Classes is a value of Redis's parameter notify-keyspace-events. Bit n stands for letters[n].
type Classes uint16

const (
	allClasses = "g$lshzxetd" // abbreviated as A
	letters    = allClasses + "KE"
)

// ParseClasses reports false if the text has a letter that is not supported. It returns the other letters anyway.
func ParseClasses(text string) (c Classes, ok bool) {
	ok = true
	for _, letter := range []byte(text) {
		switch {
		case letter == 'A':
			c |= 1<<len(allClasses) - 1
		case classOf(letter) == 0:
			ok = false
		}
		c |= classOf(letter)
	}
	return c, ok
}

func classOf(letter byte) Classes {
	if i := strings.IndexByte(letters, letter); i >= 0 {
		return 1 << i
	}
	return 0
}

// String returns the letters in the order of Redis.
func (c Classes) String() string {
	var text []byte
	for i := range len(letters) {
		if c&(1<<i) != 0 {
			text = append(text, letters[i])
		}
	}
	return strings.Replace(string(text), allClasses, "A", 1)
}

// NeedFeed reports whether the classes enable more than the notifications that are always sent.
func (c Classes) NeedFeed() bool {
	channels := classOf('K') | classOf('E')
	return c&channels != 0 && c&^(channels|classOf('x')|classOf('d')) != 0
}

// Channels reports whether an event goes to the channel of its key, and to the channel of the event. Del and Expired
// always go to both, because applications need not enable them.
func (c Classes) Channels(e Event) (ofKey, ofEvent bool) {
	if e == Del || e == Expired {
		return true, true
	}
	enabled := c&classOf(events[e].class) != 0
	return enabled && c&classOf('K') != 0, enabled && c&classOf('E') != 0
}
