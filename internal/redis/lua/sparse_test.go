package lua

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// A table with numeric keys behaves like one with the same keys as strings, while its keys move between the map and the
// array.
func TestSparseKeysMatchStringKeys(t *testing.T) {
	const script = `math.randomseed(%d)
		local t, model, span = {}, {}, ({100, 400, 3000, 6e7})[math.random(4)]
		for step = 1, 400 do
			local k, choice = math.random(span), math.random(10)
			if choice == 1 then k = #t + math.random(12) end
			if choice <= 6 then t[k], model['' .. k] = step, step
			elseif choice == 7 then t[k], model['' .. k] = nil, nil
			elseif choice == 8 then model['' .. #t + 1] = step table.insert(t, step)
			elseif choice == 9 then model['' .. #t] = nil table.remove(t) end
			assert(t[k] == model['' .. k] and rawget(t, k) == t[k], 'read')
			assert(model['' .. #t + 1] == nil, 'length')
			if step %% 50 == 0 then
				local n = 0
				for key, v in pairs(model) do n = n + 1 assert(t[tonumber(key)] == v, 'lost') end
				for key, v in pairs(t) do
					n = n - 1
					assert(model['' .. key] == v, 'traversal')
					if math.random(4) == 1 then t[key], model['' .. key] = nil, nil else t[key] = v end
				end
				assert(n == 0, 'count')
			end
		end
		return 1`
	s := New()
	for seed := range testtier.Pick(20, 500) {
		if got := eval(t, s, 2, fmt.Sprintf(script, seed), nil, nil); got != ":1\r\n" {
			t.Fatalf("seed %d: got %q", seed, got)
		}
	}
}

func TestSparseKeysWithinLimits(t *testing.T) {
	s := New()
	s.bytes = 1 << 20
	for _, c := range []struct{ source, want string }{
		{"local t = {} for i = 1, 4000 do t[i * 1000] = i end return t[4e6]", ":4000"},
		{"local t = {} for i = 1, 500 do t[i] = {[6e4] = i} end return t[500][6e4]", ":500"},
		{"local t = {} for i = 11000, 1, -1 do t[i] = i end return #t", ":11000"},
		{"local t = {} for i = 1, 6000 do t[i * 1000] = i end", "not enough memory"},
		{"local t = {[6e7] = 1} for i = 1, 1000 do setmetatable(t, {}) end", "not enough memory"},
		{"local t = {[6e7] = 1} return setmetatable(t, {__index = t}).x", "stack overflow"},
		{"local t = {} setmetatable(t, {__newindex = t}).x = 1", "loop in settable"},
		{"setmetatable({}, {__newindex = string}).x = 1", "readonly table"},
	} {
		if got := eval(t, s, 2, c.source, nil, nil); !strings.Contains(got, c.want) {
			t.Errorf("%s\n\tgot %.200q, want %s", c.source, got, c.want)
		}
	}
}
