package redis

import "slices"

// MissesEmptyKey reports whether the command treats the empty key as missing. Other commands refuse that key, because it
// cannot be stored.
func (c *Command) MissesEmptyKey() bool {
	return c.Flags&ReadOnly != 0 && c.ParseStreamRead == nil || c.Name == "del" || c.Name == "unlink"
}

// WithoutEmpty returns the keys that are not empty. It does not modify the list.
func WithoutEmpty(keys [][]byte) [][]byte {
	isEmpty := func(key []byte) bool { return len(key) == 0 }
	if !slices.ContainsFunc(keys, isEmpty) {
		return keys
	}
	return slices.DeleteFunc(slices.Clone(keys), isEmpty)
}
