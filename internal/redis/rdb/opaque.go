package rdb

// This file passes over the values that Chord has no type for.

// moduleName decodes the name of a module's type, which its ID holds as nine characters above a version of 10 bits.
func moduleName(id uint64) string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	name := make([]byte, 9)
	for i := range name {
		name[i] = alphabet[id>>(58-6*i)&63]
	}
	return string(name)
}

// skipModuleData passes over what a module has saved: a sequence of tagged fields.
func (r *Reader) skipModuleData() {
	const end, signed, unsigned, float, double, text = 0, 1, 2, 3, 4, 5
	for r.err == nil {
		switch tag := r.length(); tag {
		case end:
			return
		case signed, unsigned:
			r.length()
		case float:
			r.skip(4)
		case double:
			r.skip(8)
		case text:
			r.skipString()
		default:
			r.corrupt("unknown field type %d in a module's data", tag)
		}
	}
}

// skipArray passes over a sparse array: an optional insertion index, and tagged elements with their indexes.
func (r *Reader) skipArray() {
	const text, integer, float, shortText = 0, 1, 2, 3
	n := r.length()
	if r.length() != 0 {
		r.length()
	}
	for ; n > 0 && r.err == nil; n-- {
		r.length()
		switch tag := r.length(); tag {
		case text, shortText:
			r.skipString()
		case integer, float:
			r.skip(8)
		default:
			r.corrupt("unknown element type %d in an array", tag)
		}
	}
}
