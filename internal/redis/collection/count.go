package collection

// ItemsIn returns how many items a page contains, given the value at the page's key. It allocates nothing, so a [Ring]
// can use it to predict the memory that decoding the page will take. An inner page or an invalid value has no items.
func ItemsIn(stored []byte) (n int) {
	_, _, body, ok := decodeStored(stored)
	if !ok || len(body) == 0 || body[0] != 0 {
		return 0
	}
	for rest := body[1:]; len(rest) > 0; n++ {
		_, rest, _ = cut(rest)
	}
	return n
}
