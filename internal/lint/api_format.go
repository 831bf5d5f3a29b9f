package lint

import (
	"go/types"
	"strconv"
	"strings"
)

// format spells a type for [Module.API]. Unlike types.TypeString, it resolves aliases, uses the public names of
// internal types, and omits the names of parameters.
func (l *apiLister) format(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		var args []string
		for arg := range t.TypeArgs().Types() {
			args = append(args, l.format(arg))
		}
		return l.typeName(t.Obj()) + bracketed(args)
	case *types.Pointer:
		return "*" + l.format(t.Elem())
	case *types.Slice:
		return "[]" + l.format(t.Elem())
	case *types.Array:
		return "[" + strconv.FormatInt(t.Len(), 10) + "]" + l.format(t.Elem())
	case *types.Map:
		return "map[" + l.format(t.Key()) + "]" + l.format(t.Elem())
	case *types.Chan:
		return [...]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + l.format(t.Elem())
	case *types.Signature:
		return "func" + l.formatSignature(t)
	case *types.Struct:
		var fields []string
		for field := range t.Fields() {
			fields = append(fields, field.Name()+" "+l.format(field.Type()))
		}
		return "struct{" + strings.Join(fields, "; ") + "}"
	case *types.Interface:
		if t.Empty() {
			return "any"
		}
		if !t.IsMethodSet() {
			return t.String()
		}
		var methods []string
		for method := range t.Methods() {
			methods = append(methods, method.Name()+l.formatSignature(method.Signature()))
		}
		return "interface{" + strings.Join(methods, "; ") + "}"
	default:
		return t.String()
	}
}

// formatSignature spells the part of a function's type after the word "func".
func (l *apiLister) formatSignature(s *types.Signature) string {
	params, results := l.formatTuple(s.Params()), l.formatTuple(s.Results())
	if s.Variadic() {
		last := len(params) - 1
		params[last] = "..." + strings.TrimPrefix(params[last], "[]")
	}
	text := l.formatTypeParams(s.TypeParams()) + "(" + strings.Join(params, ", ") + ")"
	switch len(results) {
	case 0:
		return text
	case 1:
		return text + " " + results[0]
	}
	return text + " (" + strings.Join(results, ", ") + ")"
}

func (l *apiLister) formatTuple(tuple *types.Tuple) (list []string) {
	for v := range tuple.Variables() {
		list = append(list, l.format(v.Type()))
	}
	return list
}

func (l *apiLister) formatTypeParams(params *types.TypeParamList) string {
	var list []string
	for param := range params.TypeParams() {
		list = append(list, param.Obj().Name()+" "+l.format(param.Constraint()))
	}
	return bracketed(list)
}

// bracketed returns a list in square brackets, or an empty string for an empty list.
func bracketed(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return "[" + strings.Join(list, ", ") + "]"
}
