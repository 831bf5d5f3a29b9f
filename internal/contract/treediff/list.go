package treediff

import "context"

type shortPagesKey struct{}

// WithShortPages marks a List RPC whose caller continues until it gets an empty page. The peer may then end a page
// early in order to limit the bytes that it reads. The mark is in the context because List has no argument that could
// carry it. A server or transport that ignores the mark returns full pages.
func WithShortPages(ctx context.Context) context.Context {
	return context.WithValue(ctx, shortPagesKey{}, true)
}

// ShortPages reports whether WithShortPages has marked ctx.
func ShortPages(ctx context.Context) bool { return ctx.Value(shortPagesKey{}) != nil }
