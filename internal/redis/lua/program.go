package lua

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

const (
	maxSource  = 256 << 10 // bytes of a script
	sourceName = "user_script"
)

// Program is a compiled script. It can run any number of times concurrently.
type Program struct {
	Sum      string // SHA-1 of its source, by which clients call it
	ReadOnly bool   // its shebang line has the flag no-writes
	AllowOOM bool   // its shebang line has the flag allow-oom

	// Plain reports that, according to a simple scan of the source, every command in the script operates on a declared
	// key, such as KEYS[1]. Commands lists the names of those commands. The server does not use either field, but package
	// rpc/resp/script exports them.
	Plain    bool
	Commands []string

	Source []byte // never nil, and must not be modified

	code atomic.Pointer[code] // nil once the cache has dropped it; a run then compiles Source again

	effort effort
}

// code is the result of a compilation.
type code struct {
	proto       *lua.FunctionProto
	setsGlobals bool
	bytes       int // of memory
}

// Error is a compilation error, worded as in Redis.
type Error string

func (e Error) Error() string { return string(e) }

const tooLarge = "the script is too large for this server's memory"

// TooLarge reports whether err means that a script is valid as far as is known, but needs a server with more memory.
func TooLarge(err error) bool {
	e, _ := errors.AsType[Error](err)
	return strings.HasPrefix(string(e), tooLarge)
}

// ErrBusy means that a script's time ran out while it waited for other scripts to be compiled.
var ErrBusy = errors.New("the server is busy compiling other scripts")

func notCompiled(why any) Error {
	return Error(fmt.Sprintf("Error compiling script (new function): %v", why))
}

// Compile compiles the source of a script. It returns an Error if the source is invalid or longer than 256 KiB.
func Compile(source []byte) (p *Program, err error) { return compile(source, math.MaxInt) }

// checkLength returns an Error if a source is too long.
func checkLength(source []byte) error {
	if len(source) > maxSource {
		return Error(fmt.Sprintf("the script is too long: %d bytes, the limit is %d", len(source), maxSource))
	}
	return nil
}

// compile is like Compile, but also refuses a script whose compilation would take more than maxBytes of memory.
func compile(source []byte, maxBytes int) (p *Program, err error) {
	if err := checkLength(source); err != nil {
		return nil, err
	}
	p = &Program{Sum: sum(source), Source: append([]byte{}, source...)}
	p.glance(source)
	body, err := p.shebang(source)
	if err != nil {
		return nil, err
	}
	defer func() {
		if cause := recover(); cause != nil {
			if deep, ok := cause.(tooDeep); ok {
				cause = fmt.Sprintf("%s:%d: chunk has too many syntax levels", sourceName, deep.line)
			}
			p, err = nil, notCompiled(cause)
		}
	}()
	tree, err := parse.Parse(bytes.NewReader(body), sourceName)
	if err != nil {
		return nil, notCompiled(syntax(err, body))
	}
	var w rewriter
	tree = w.block(tree)
	if need := w.compileBytes(len(source)); need > int64(maxBytes) {
		const format = tooLarge + ": compiling its %d functions would take %d MiB, but the limit is %d MiB"
		return nil, Error(fmt.Sprintf(format, w.functions, 1+need>>20, maxBytes>>20))
	}
	proto, err := lua.Compile(tree, sourceName)
	if err != nil {
		return nil, notCompiled(strings.TrimSpace(err.Error()))
	}
	link(proto)
	size := compact(proto) + len(source) // the source stands for the text of the names and strings
	p.code.Store(&code{proto: proto, setsGlobals: setsGlobals(proto), bytes: size})
	return p, nil
}

// setsGlobals reports whether a function, or one that it defines, contains an assignment to a global variable.
func setsGlobals(proto *lua.FunctionProto) bool {
	const opcodeShift = 26
	sets := func(instruction uint32) bool { return int(instruction>>opcodeShift) == lua.OP_SETGLOBAL }
	return slices.ContainsFunc(proto.Code, sets) || slices.ContainsFunc(proto.FunctionPrototypes, setsGlobals)
}

var (
	anyCall   = regexp.MustCompile(`call`)
	plainCall = regexp.MustCompile(`redis\.p?call\s*\(\s*['"](?:(?i:time)|(\w+)['"]\s*,\s*KEYS\s*\[[^\]]*\]\s*[,)])`)
)

func (p *Program) glance(source []byte) {
	plain := plainCall.FindAllSubmatch(source, -1)
	p.Plain = len(plain) == len(anyCall.FindAllIndex(source, -1))
	for _, found := range plain {
		if found[1] != nil {
			p.Commands = append(p.Commands, string(found[1]))
		}
	}
}

// syntax words an error as Lua does.
func syntax(err error, body []byte) string {
	var e *parse.Error
	if !errors.As(err, &e) {
		return err.Error()
	}
	line, token := e.Pos.Line, e.Token
	if line == parse.EOF {
		line, token = 1+bytes.Count(body, []byte("\n")), "<eof>"
	}
	return fmt.Sprintf("%s:%d: %s near '%s'", sourceName, line, e.Message, token)
}

// shebang reads the first line of a script, if that says how to run it. What it returns begins behind that line, so
// that the others keep their numbers.
func (p *Program) shebang(source []byte) (body []byte, err error) {
	line, _, more := bytes.Cut(source, []byte("\n"))
	if !bytes.HasPrefix(line, []byte("#!")) {
		return source, nil
	}
	if !more {
		return nil, Error("Invalid script shebang")
	}
	words := strings.Fields(string(line))
	if words[0] != "#!lua" {
		return nil, Error("Unexpected engine in script shebang: " + words[0])
	}
	for _, word := range words[1:] {
		flags, ok := strings.CutPrefix(word, "flags=")
		if !ok {
			return nil, Error("Unknown lua shebang option: " + word)
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				p.ReadOnly = true
			case "allow-oom":
				p.AllowOOM = true
			case "allow-stale", "no-cluster", "allow-cross-slot-keys", "":
			default:
				return nil, Error("Unexpected flag in script shebang: " + flag)
			}
		}
	}
	return source[len(line):], nil
}
