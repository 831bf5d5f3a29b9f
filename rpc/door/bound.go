package door

// Bound describes a database whose size is bounded by eviction.
type Bound struct {
	Bytes   int64  // the bound for the whole ring, without replicas
	Policy  string // as in Redis's maxmemory-policy
	Share   int64  // the part of Bytes for the keys that this server owns
	Used    int64  // the size of those keys
	Evicted int64  // keys that this server has evicted since it started
}

// Bound returns the bound of a database. It reports false if the database has none, or if eviction is inactive.
func (k *Keys) Bound(db int) (Bound, bool) {
	if k.Bounds == nil {
		return Bound{}, false
	}
	return k.Bounds(db)
}
