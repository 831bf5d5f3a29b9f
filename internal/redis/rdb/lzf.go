package rdb

// maxExpansion bounds the compression ratio of LZF: a back reference of 3 bytes yields at most 264.
const maxExpansion = 88

// decompress decodes LZF data. It reports false unless the data is valid and yields exactly size bytes.
func decompress(in []byte, size int) ([]byte, bool) {
	if size/maxExpansion > len(in) {
		return nil, false
	}
	out := make([]byte, 0, size)
	for len(in) > 0 {
		control := int(in[0])
		in = in[1:]
		n := control >> 5
		if n == 0 { // literal bytes
			if n = control + 1; n > len(in) || n > size-len(out) {
				return nil, false
			}
			out, in = append(out, in[:n]...), in[n:]
			continue
		}
		if n == 7 && len(in) > 0 {
			n, in = n+int(in[0]), in[1:]
		}
		if len(in) == 0 {
			return nil, false
		}
		from := len(out) - (control&0x1f)<<8 - int(in[0]) - 1
		if n, in = n+2, in[1:]; from < 0 || n > size-len(out) {
			return nil, false
		}
		for i := range n { // the source may overlap the bytes that are being written
			out = append(out, out[from+i])
		}
	}
	return out, len(out) == size
}
