package item

// Number reads a decimal number as memcached does: white space and a sign before it are fine, and so is anything behind
// it from a white space on. What does not fit into 64 bits is none.
func Number(text []byte) (n uint64, negative, ok bool) {
	for len(text) > 0 && white(text[0]) {
		text = text[1:]
	}
	if len(text) > 0 && (text[0] == '-' || text[0] == '+') {
		negative, text = text[0] == '-', text[1:]
	}
	digits := 0
	for ; digits < len(text) && text[digits] >= '0' && text[digits] <= '9'; digits++ {
		d := uint64(text[digits] - '0')
		if n > (1<<64-1-d)/10 {
			return 0, negative, false
		}
		n = 10*n + d
	}
	return n, negative, digits > 0 && (digits == len(text) || white(text[digits]) || text[digits] == 0)
}

// white is C's isspace.
func white(b byte) bool { return b == ' ' || b >= '\t' && b <= '\r' }

// Unsigned reads a number that is not below 0.
func Unsigned(text []byte) (uint64, bool) {
	n, negative, ok := Number(text)
	return n, ok && (!negative || n == 0)
}
