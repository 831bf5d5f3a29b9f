package door

import "example.com/bad/internal/leaf"

func init() {
	leaf.Hook = func() {} // want "leaf.Hook is set by another package; use a method or a field, as internal/contract describes"
}
