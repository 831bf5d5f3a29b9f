package bulk

// View holds the records that some key ranges of a store had at one moment. Unlike a store, it returns an error instead
// of skipping a corrupt record. It is not safe for concurrent use, and must be closed before its store.
type View interface {
	Reader
	// Check returns an error that wraps kv.ErrStoreFull if the view retains space that the store needs. The view must
	// then be closed.
	Check() error
	Close()
}
