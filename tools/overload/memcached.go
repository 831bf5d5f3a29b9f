package main

import (
	"bufio"
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	memcachedSet     = "set KEY 0 0 SIZE|VALUE"
	memcachedTimeout = 400 * time.Millisecond
)

// memcachedCases has the request for each command. A semicolon separates commands, and a bar separates lines.
var memcachedCases = map[string]string{
	"get":     "get KEY",
	"gets":    "gets KEY",
	"gat":     "gat 9000 KEY",
	"gats":    "gats 9000 KEY",
	"touch":   "touch KEY 9000",
	"set":     memcachedSet,
	"add":     "delete KEY;add KEY 0 0 SIZE|VALUE",
	"replace": "replace KEY 0 0 SIZE|VALUE",
	"append":  memcachedSet + ";append KEY 0 0 1|1",
	"prepend": memcachedSet + ";prepend KEY 0 0 1|1",
	"cas":     "cas KEY 0 0 SIZE 1|VALUE", // the comparison fails
	"incr":    "incr KEY 1",
	"decr":    "decr KEY 1",
	"delete":  memcachedSet + ";delete KEY",
	"mg":      "mg KEY v",
	"ms":      "ms KEY SIZE|VALUE",
	"md":      memcachedSet + ";md KEY",
	"ma":      "ma KEY",
}

func memcachedWorkload(d draw, data dataset) workload {
	if d.command == "incr" || d.command == "decr" || d.command == "ma" {
		data.value = "1000000"
	}
	w := workload{timeout: memcachedTimeout}
	request := memcachedCases[d.command]
	if strings.HasPrefix(request, memcachedSet) {
		data.keys *= unloadedSpread
	} else {
		w.setup = memcachedDriver(memcachedSet, data)
	}
	w.request = memcachedDriver(request, data)
	return w
}

func memcachedDriver(text string, data dataset) driver {
	words := strings.NewReplacer("KEY", data.prefix+keyNumber, "SIZE", strconv.Itoa(len(data.value)), "VALUE", data.value, "|", "\r\n", ";", "\r\n")
	return stream{request: words.Replace(text + ";"), replies: strings.Count(text, ";") + 1, read: readMemcached, keys: data.keys}.driver()
}

// readMemcached skips one reply.
func readMemcached(in *bufio.Reader) (outcome, error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return outcome{}, err
	}
	switch {
	case bytes.HasPrefix(line, []byte("VALUE ")):
		if err := skipValue(in, line, 3); err != nil {
			return outcome{}, err
		}
		return readMemcached(in)
	case bytes.HasPrefix(line, []byte("VA ")):
		return outcome{}, skipValue(in, line, 1)
	case bytes.Contains(line, []byte("ERROR")):
		return failure(string(bytes.TrimSpace(line))), nil
	}
	return outcome{}, nil
}

// skipValue skips a value whose size is the given field of a line.
func skipValue(in *bufio.Reader, line []byte, field int) error {
	for range field {
		_, line, _ = bytes.Cut(line, []byte(" "))
	}
	digits, _, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
	size, err := strconv.Atoi(string(digits))
	if err != nil {
		return fmt.Errorf("malformed reply: %w", err)
	}
	_, err = in.Discard(size + 2)
	return err
}
