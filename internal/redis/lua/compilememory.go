package lua

import (
	"bytes"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// The most that gopher-lua holds during a compilation, in bytes. TestCompileMemoryIsCounted compares them with what it
// allocates.
const (
	bytesPerSourceByte = 1 << 10  // for the densest source, apart from its functions
	bytesPerTextByte   = 16       // for the copies of a name or a string
	bytesPerNode       = 300      // for a statement or an expression, with what the rewriter adds to it
	bytesPerFunction   = 20 << 10 // the compiler reserves room for 1,024 instructions, and keeps it until the end
	bytesPerUpvalue    = 200      // in each function that uses the variable or passes it on
)

// mostCompileBytes returns an upper bound on the memory for compiling a script, without parsing it. Any other byte may
// be a name that each function passes on, and a loop around a function gets a function of its own; see closing.
func mostCompileBytes(source []byte) int64 {
	functions := bytes.Count(source, []byte("function"))
	if functions > 0 {
		for _, loop := range []string{"for", "while", "repeat"} {
			functions += bytes.Count(source, []byte(loop))
		}
	}
	length := int64(len(source))
	return bytesPerFunction + length*bytesPerSourceByte + int64(functions)*(bytesPerFunction+length/2*bytesPerUpvalue)
}

// compileBytes returns the memory for compiling the tree that the rewriter has returned for a source of that length.
func (w *rewriter) compileBytes(length int) int64 {
	return int64(length)*bytesPerTextByte + int64(w.nodes)*bytesPerNode +
		int64(1+w.functions+w.closings)*bytesPerFunction + int64(w.upvalues)*bytesPerUpvalue
}

// compact frees the spare capacity that the compiler has left in a function and in those that it defines, which is
// about 17 KB each. It returns the bytes that they still take.
func compact(proto *lua.FunctionProto) int {
	const (
		protoBytes    = 256 + 32*16 // the structure, and the capacity of an unexported list of constants
		constantBytes = 80          // in two lists, and boxed
	)
	proto.Code, proto.DbgSourcePositions = slices.Clone(proto.Code), slices.Clone(proto.DbgSourcePositions)
	proto.Constants, proto.FunctionPrototypes = slices.Clone(proto.Constants), slices.Clone(proto.FunctionPrototypes)
	proto.DbgCalls, proto.DbgLocals = slices.Clone(proto.DbgCalls), slices.Clone(proto.DbgLocals)
	proto.DbgUpvalues = slices.Clone(proto.DbgUpvalues)
	size := protoBytes + 4*cap(proto.Code) + 8*cap(proto.DbgSourcePositions) + constantBytes*cap(proto.Constants) +
		8*cap(proto.FunctionPrototypes) + 32*cap(proto.DbgCalls) + 56*cap(proto.DbgLocals) + 24*cap(proto.DbgUpvalues)
	for _, inner := range proto.FunctionPrototypes {
		size += compact(inner)
	}
	return size
}
