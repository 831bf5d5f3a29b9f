package lua

import (
	"fmt"

	lua "github.com/yuin/gopher-lua"
)

// A thread's stack grows without asking for memory. The threads of the outer pcalls, which ordinary scripts use, pay
// for their initial size. Those of deeper ones have a smaller stack, and pay for all of it.
const (
	outerThreads     = 3
	threadBytes      = 16 << 10
	innerValues      = 1 << 14
	innerThreadBytes = 16 * innerValues
	fullThreadBytes  = 16 * maxValues
)

// protected calls the function that lies below its arguments, and returns true and its results, or false and the error.
// It does so on a thread of its own: after an error, the interpreter gives the functions of a thread their own copies
// of the variables around them, also of those whose function continues.
func protected(L *lua.LState, args int, handler lua.LValue) int {
	r := of(L)
	level := r.nested
	if level == maxNested {
		fail(L, "stack overflow")
	}
	thread := r.thread(L, level)
	r.nested++
	defer func() { r.nested-- }()

	thread.SetTop(0)
	thread.Push(tracer)
	L.XMoveTo(thread, args+1)
	err := thread.PCall(args+1, lua.MultRet, nil)
	if err == nil {
		L.Push(lua.LTrue)
		n := thread.GetTop()
		thread.XMoveTo(L, n)
		return n + 1
	}
	if err.(*lua.ApiError).Type == lua.ApiErrorPanic { // closures may still refer to the thread's stack
		r.threads[level] = nil
		r.take(L, fullThreadBytes)
	}
	if text, ok := err.(*lua.ApiError).Object.(lua.LString); ok { // it can quote a long string, and the script can keep it
		r.take(L, 2*len(text))
	}
	L.Push(lua.LFalse)
	value := r.caught(err)
	if text, ok := failure(value); ok { // what redis.call raises
		value = lua.LString(text)
	}
	if handler != nil {
		L.Push(handler)
		L.Push(value)
		L.Call(1, 1)
	} else {
		L.Push(value)
	}
	return 2
}

// thread returns the thread for the pcalls of one nesting level. They share it, so a loop needs no memory.
func (r *run) thread(L *lua.LState, level int) *lua.LState {
	if level == len(r.threads) {
		r.threads = append(r.threads, nil)
	}
	if r.threads[level] != nil {
		return r.threads[level]
	}
	values, bytes := maxValues, threadBytes
	if level >= outerThreads {
		values, bytes = innerValues, innerThreadBytes
	}
	r.take(L, bytes)
	options := L.Options
	L.Options.CallStackSize, L.Options.RegistryMaxSize = maxFrames/10, values
	L.RemoveContext() // or the thread gets one that does not count
	thread, _ := L.NewThread()
	L.Options = options
	L.SetContext(r)
	thread.SetContext(r)
	r.threads[level] = thread
	return thread
}

// tracer calls its first argument with the others, under trace.
var tracer = &lua.LFunction{IsG: true, GFunction: func(L *lua.LState) int {
	defer trace(L)
	L.Call(L.GetTop()-1, lua.MultRet)
	return L.GetTop()
}}

// tracedFrames is how many of the innermost functions trace searches for one of the script.
const tracedFrames = 7

// trace, when it is deferred, gives an error the position in the script as its stack trace. Otherwise PCall would build
// a trace with a line for every tail call, of which there can be millions.
func trace(L *lua.LState) {
	cause := recover()
	if cause == nil {
		return
	}
	err, raised := cause.(*lua.ApiError)
	if !raised {
		err = &lua.ApiError{Type: lua.ApiErrorPanic, Object: lua.LString(fmt.Sprint(cause))}
	}
	err.StackTrace = "?"
	for level := range tracedFrames {
		if position := where(L, level); position != "" {
			err.StackTrace = position
			break
		}
	}
	panic(err)
}
