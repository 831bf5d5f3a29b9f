package evict

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"":                                   "",
		"1=4GiB,allkeys-lfu":                 "1=4294967296,allkeys-lfu",
		" 31 = 2M , 0=1Mi, Volatile-TTL ":    "0=1048576,volatile-ttl,31=2000000,allkeys-lru",
		"2=1048576,noeviction,3=1Mi,4=1.5Mi": "2=1048576,noeviction,3=1048576,allkeys-lru,4=1572864,allkeys-lru",
	} {
		rules, err := Parse(text)
		if err != nil || rules.String() != want {
			t.Errorf("%q: got %q, %v, want %q", text, rules, err, want)
		}
		if again, err := Parse(want); err != nil || again.String() != want {
			t.Errorf("%q: got %q, %v", want, again, err)
		}
	}
	for text, want := range map[string]string{
		"4GiB":                         "must have the form DB=SIZE",
		"allkeys-lru,1=1G":             "must have the form DB=SIZE",
		"1=1G,allkeys-lru,allkeys-lfu": "must have the form DB=SIZE",
		"1=1G,lru":                     "the policy must be one of",
		"32=1G":                        "from 0 to 31",
		"-1=1G":                        "from 0 to 31",
		"1=":                           "whole number of bytes",
		"1=512":                        "at least 1MiB",
		"1=1G,1=2G":                    "listed twice",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
