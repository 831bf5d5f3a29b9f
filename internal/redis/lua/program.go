package lua

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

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

	proto       *lua.FunctionProto
	setsGlobals bool
}

// Error is a compilation error, worded as in Redis.
type Error string

func (e Error) Error() string { return string(e) }

func notCompiled(why any) Error {
	return Error(fmt.Sprintf("Error compiling script (new function): %v", why))
}

// Compile compiles the source of a script. It returns an Error if the source is invalid or longer than 256 KiB.
func Compile(source []byte) (p *Program, err error) {
	if len(source) > maxSource {
		return nil, Error(fmt.Sprintf("the script is too long: %d bytes, the limit is %d", len(source), maxSource))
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
	tree = new(rewriter).block(tree)
	if p.proto, err = lua.Compile(tree, sourceName); err != nil {
		return nil, notCompiled(strings.TrimSpace(err.Error()))
	}
	link(p.proto)
	p.setsGlobals = setsGlobals(p.proto)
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
