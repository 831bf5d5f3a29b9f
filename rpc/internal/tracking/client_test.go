package tracking

import "testing"

// A client can react to a reply before the server has noted that the reply was sent.
func TestInvalidationBesideReplyIsSentOnce(t *testing.T) {
	var sent string
	table := new(Table)
	c := table.NewClient(func(messages []byte) { sent += string(messages) })
	c.hold(&entry{key: "k", holders: []*Client{c}}, 0)
	c.Replying(nil, nil)
	c.InvalidateAll()
	sent += "reply"
	c.Replied(true)
	if want := "reply" + invalidateAll; sent != want {
		t.Errorf("got %q, want %q", sent, want)
	}
}
