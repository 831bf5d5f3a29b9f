package lua

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// Version is the version of Redis that scripts and clients are told.
const Version = "7.2.0"

var redisValues = map[string]lua.LValue{
	"LOG_DEBUG": lua.LNumber(0), "LOG_VERBOSE": lua.LNumber(1), "LOG_NOTICE": lua.LNumber(2), "LOG_WARNING": lua.LNumber(3),
	"REPL_NONE": lua.LNumber(0), "REPL_AOF": lua.LNumber(1), "REPL_SLAVE": lua.LNumber(2), "REPL_REPLICA": lua.LNumber(2), "REPL_ALL": lua.LNumber(3),
	"REDIS_VERSION": lua.LString(Version), "REDIS_VERSION_NUM": lua.LNumber(7<<16 | 2<<8),
}

var redisLib = map[string]lua.LGFunction{
	"call": func(L *lua.LState) int {
		v := command(L)
		if _, ok := failure(v); ok {
			L.Error(v, 0)
		}
		L.Push(v)
		return 1
	},
	"pcall": func(L *lua.LState) int { L.Push(command(L)); return 1 },
	"error_reply": func(L *lua.LState) int {
		text, ok := L.Get(1).(lua.LString)
		code := strings.TrimRight(strings.TrimPrefix(string(text), "-"), "\r\n")
		switch {
		case !ok || L.GetTop() != 1:
			L.Push(failed(L, "wrong number or type of arguments"))
		case !strings.Contains(code, " "):
			of(L).take(L, len(code))
			L.Push(failed(L, code))
		default:
			L.Push(fields(L, "err", lua.LString(code)))
		}
		return 1
	},
	"status_reply": func(L *lua.LState) int {
		text, ok := L.Get(1).(lua.LString)
		if !ok || L.GetTop() != 1 {
			L.Push(failed(L, "wrong number or type of arguments"))
		} else {
			L.Push(fields(L, "ok", text))
		}
		return 1
	},
	"sha1hex": func(L *lua.LState) int {
		if L.GetTop() != 1 {
			raise(L, "wrong number of arguments")
		}
		s, _ := str(L.Get(1))
		of(L).work(L, len(s)/64)
		of(L).take(L, len(s))
		L.Push(lua.LString(sum([]byte(s))))
		of(L).free(len(s))
		return 1
	},
	"log": func(L *lua.LState) int { // the arguments are checked; there is no log for clients
		if L.GetTop() < 2 {
			raise(L, "redis.log() requires two arguments or more.")
		}
		level, ok := L.Get(1).(lua.LNumber)
		if !ok {
			raise(L, "First argument must be a number (log level).")
		}
		if level < 0 || level > 3 {
			raise(L, "Invalid debug level.")
		}
		return 0
	},
	"setresp": func(L *lua.LState) int {
		if L.GetTop() != 1 {
			raise(L, "redis.setresp() requires one argument.")
		}
		version, _ := L.Get(1).(lua.LNumber)
		if version != 2 && version != 3 {
			raise(L, "RESP version must be 2 or 3.")
		}
		of(L).resp = int(version)
		return 0
	},
	// What a script writes goes to all replicas, as values.
	"replicate_commands": func(L *lua.LState) int { L.Push(lua.LTrue); return 1 },
	"set_repl":           func(*lua.LState) int { return 0 },
	"breakpoint":         func(L *lua.LState) int { L.Push(lua.LFalse); return 1 },
	"debug":              func(*lua.LState) int { return 0 },
}

// sum is the name by which clients call a script.
func sum(source []byte) string {
	digest := sha1.Sum(source)
	return hex.EncodeToString(digest[:])
}

// failed makes the table of an error.
func failed(L *lua.LState, text string) *lua.LTable {
	return fields(L, "err", lua.LString("ERR "+text))
}

// failure returns the text of a table that stands for an error.
func failure(v lua.LValue) (text string, ok bool) {
	t, ok := v.(*lua.LTable)
	if !ok {
		return "", false
	}
	s, ok := t.RawGetString("err").(lua.LString)
	return string(s), ok
}

// raise ends a function as redis.call does.
func raise(L *lua.LState, text string) { L.Error(failed(L, text), 0) }

// argumentBytes is the memory of a command's argument besides a string's bytes: its slice, and the text of a number.
const argumentBytes = 48

// command executes a command, and returns its reply.
func command(L *lua.LState) lua.LValue {
	if L.GetTop() == 0 {
		return failed(L, "Please specify at least one argument for this redis lib call")
	}
	r := of(L)
	r.credit()
	r.take(L, argumentBytes*L.GetTop())
	args, size := slices.Grow(r.machine.commandArgs[:0], L.GetTop())[:L.GetTop()], 0
	for i := range args {
		switch v := L.Get(i + 1).(type) {
		case lua.LString:
			r.take(L, len(v))
			size += len(v)
		case lua.LNumber:
			size += maxExactBytes
		default:
			return failed(L, "Lua redis lib command arguments must be strings or integers")
		}
	}
	all := make([]byte, 0, size) // one allocation for all arguments
	for i := range args {
		from := len(all)
		switch v := L.Get(i + 1).(type) {
		case lua.LString:
			all = append(all, v...)
		case lua.LNumber:
			all = appendExact(all, float64(v))
		}
		args[i] = all[from:len(all):len(all)]
	}
	r.work(L, 100)
	r.reply = r.command(r.reply[:0], r.resp, args)
	r.free(argumentBytes * min(len(args), 2)) // a value keeps neither the name of the command nor its key
	if r.stop != nil {
		if err := r.stop(); err != nil {
			r.halt(err)
			fail(L, "%s", err.Error())
		}
	}
	reply, rest := value(L, r.reply)
	if len(rest) > 0 {
		fail(L, "the command %s produced more than one reply; the extra output is %.40q", bytes.ToUpper(args[0]), rest)
	}
	return reply
}
