package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

func redisStream(commands [][]string, keys int) stream {
	var request []byte
	for _, words := range commands {
		request = fmt.Appendf(request, "*%d\r\n", len(words))
		for _, word := range words {
			request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
		}
	}
	return stream{request: string(request), replies: len(commands), read: readRedis, keys: keys}
}

// redisDriver sends one command, whose keyNumber cycles through so many numbers.
func redisDriver(numbers int, words ...string) driver {
	return redisStream([][]string{words}, numbers).driver()
}

// readRedis skips one RESP2 reply. It also finds the errors inside an array, such as the reply to EXEC.
func readRedis(in *bufio.Reader) (outcome, error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return outcome{}, err
	}
	switch line[0] {
	case '+', ':':
		return outcome{}, nil
	case '-':
		return failure(string(bytes.TrimSpace(line))), nil
	case '$', '*':
		n, err := strconv.Atoi(string(bytes.TrimSpace(line[1:])))
		if err != nil || n < 0 {
			return outcome{}, err
		}
		if line[0] == '*' {
			return readMany(in, n, readRedis)
		}
		_, err = in.Discard(n + 2)
		return outcome{}, err
	}
	return outcome{}, fmt.Errorf("malformed reply %.100q", line)
}

// ask sends commands one at a time, and returns the last reply without its first line and its final line break.
func ask(ctx context.Context, addr string, commands ...[]string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience)) // fails only on a closed connection
	var reply strings.Builder
	in := bufio.NewReader(io.TeeReader(conn, &reply))
	for i, words := range commands {
		reply.Reset()
		if _, err := io.WriteString(conn, redisStream(commands[i:i+1], 1).request); err != nil {
			return "", err
		}
		o, err := readRedis(in)
		if err != nil {
			return "", fmt.Errorf("%s: %w", words[0], err)
		}
		if o.kind != succeeded {
			return "", fmt.Errorf("%s: %s", words[0], o.text)
		}
	}
	_, body, _ := strings.Cut(reply.String(), "\r\n")
	return strings.TrimSuffix(body, "\r\n"), nil
}
