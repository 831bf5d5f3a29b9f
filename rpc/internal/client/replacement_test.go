package client

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/node"
)

func TestReplacement(t *testing.T) {
	own, next := node.ClusterID{1}, node.ClusterID{2}
	// Each letter is an address: the (n)ew ring, a (r)estored ring, a (t)hird ring or (s)ilence. A capital means that its
	// server had departed. The configured addresses come before the slash.
	for _, test := range []struct {
		addresses   string
		rival, want bool
	}{
		{"nnn/", false, true},
		{"n/ss", false, true},
		{"nns/", false, false},
		{"nnt/", false, false},
		{"s/nn", false, false},
		{"nnS/", false, true},
		{"NSS/ss", false, false},
		{"rss/", false, true},
		{"rss/", true, false},
		{"n/ss", true, false},
		{"n/nn", true, true},
	} {
		var visits []visit
		for i, letter := range test.addresses {
			if letter == '/' {
				continue
			}
			hellos := map[string]node.Hello{"n": {Cluster: next}, "r": {Cluster: next, Was: own}, "t": {Cluster: node.ClusterID{3}}}
			s := &server{configured: i < strings.Index(test.addresses, "/"), departed: letter < 'a'}
			visits = append(visits, visit{server: s, hello: hellos[strings.ToLower(string(letter))]})
		}
		var rivals []node.ClusterID
		if test.rival {
			rivals = append(rivals, next)
		}
		if id, got := replacement(own, rivals, visits); got != test.want || got && id != next {
			t.Errorf("%+v: got %v, %v", test, id, got)
		}
	}
}
