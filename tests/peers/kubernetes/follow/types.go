// The table of facts about Kubernetes' built-in types (lib/api/data/types.txt) that checking, protobuf, patches and managed
// fields are driven by: JSON name, protobuf number, type, omitempty, merge keys, the values of enumerations, and the
// feature gate of a field that is disabled by default. No prose is taken over.

package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"path/filepath"
	"reflect"
	"slices"
	"sort"
	"strconv"
	"strings"
)

type pkg struct {
	key    string // core/v1
	types  map[string]*ast.TypeSpec
	docs   map[string]string
	files  map[string]*ast.File // type name -> file
	order  []string
	values map[string][]string // type name -> its constants
}

var packages = map[string]*pkg{}

// The folder of k8s.io/api.
var apiDir string

// The struct types that fields refer to, in the order of their first use.
var used []string

func load(dir, key string) {
	p := &pkg{key: key, types: map[string]*ast.TypeSpec{}, docs: map[string]string{}, files: map[string]*ast.File{}, values: map[string][]string{}}
	names, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	sort.Strings(names)
	for _, name := range names {
		base := filepath.Base(name)
		if strings.HasSuffix(base, "_test.go") || strings.HasPrefix(base, "zz_") || strings.HasPrefix(base, "generated") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			panic(err)
		}
		for _, decl := range file.Decls {
			gen, ok := decl.(*ast.GenDecl)
			if ok && gen.Tok == token.CONST {
				constants(p, gen)
			}
			if !ok || gen.Tok != token.TYPE {
				continue
			}
			for _, spec := range gen.Specs {
				ts := spec.(*ast.TypeSpec)
				p.types[ts.Name.Name] = ts
				p.docs[ts.Name.Name] = gen.Doc.Text() + markers(gen.Doc) + markers(ts.Doc)
				p.files[ts.Name.Name] = file
				p.order = append(p.order, ts.Name.Name)
			}
		}
	}
	packages[key] = p
}

// Notes the text constants that have a type of the package.
func constants(p *pkg, gen *ast.GenDecl) {
	for _, spec := range gen.Specs {
		vs := spec.(*ast.ValueSpec)
		of, ok := vs.Type.(*ast.Ident)
		if !ok {
			continue
		}
		for _, value := range vs.Values {
			if text, ok := value.(*ast.BasicLit); ok && text.Kind == token.STRING {
				plain, _ := strconv.Unquote(text.Value)
				p.values[of.Name] = append(p.values[of.Name], plain)
			}
		}
	}
}

// go/ast's Text() drops nothing that starts with "+", but keep the raw lines anyway.
func markers(group *ast.CommentGroup) string {
	out := ""
	if group != nil {
		for _, c := range group.List {
			out += strings.TrimSpace(strings.TrimPrefix(c.Text, "//")) + "\n"
		}
	}
	return out
}

func short(key string) string { return key[strings.LastIndex(key, "/")+1:] }

// The package that a selector's left side names in a file.
func imported(file *ast.File, name string) string {
	for _, spec := range file.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		local := filepath.Base(path)
		if spec.Name != nil {
			local = spec.Name.Name
		}
		if local == name {
			path = strings.TrimPrefix(path, "k8s.io/api/")
			return strings.TrimPrefix(path, "k8s.io/apimachinery/pkg/apis/")
		}
	}
	return name
}

var special = map[string]string{
	"k8s.io/apimachinery/pkg/api/resource.Quantity":   "quantity",
	"k8s.io/apimachinery/pkg/util/intstr.IntOrString": "intstr",
	"k8s.io/apimachinery/pkg/runtime.RawExtension":    "raw",
	"k8s.io/apimachinery/pkg/runtime.Object":          "raw",
	"k8s.io/apimachinery/pkg/types.UID":               "string#types.UID",
	"k8s.io/apimachinery/pkg/types.NodeName":          "string#types.NodeName",
	"meta/v1.Time":                                    "time",
	"meta/v1.MicroTime":                               "microtime",
	"meta/v1.Duration":                                "duration",
	"meta/v1.FieldsV1":                                "fields",
	"apiextensions/v1.JSON":                           "raw",
	"apiextensions/v1.JSONSchemaPropsOrArray":         "schemaor:array",
	"apiextensions/v1.JSONSchemaPropsOrBool":          "schemaor:bool",
	"apiextensions/v1.JSONSchemaPropsOrStringArray":   "schemaor:strings",
	// A named list that is none in protobuf.
	"apiextensions/v1.ValidationRules": "[]@apiextensions/v1.ValidationRule",
}

func named(p *pkg, name string) string {
	full := p.key + "." + name
	if s, ok := special[full]; ok {
		return s
	}
	ts := p.types[name]
	if ts == nil {
		panic("no type " + full)
	}
	file := p.files[name]
	display := short(p.key) + "." + name
	switch t := ts.Type.(type) {
	case *ast.StructType:
		if !slices.Contains(used, full) {
			used = append(used, full)
		}
		return "@" + full
	case *ast.Ident:
		inner := resolve(p, file, t)
		if strings.HasPrefix(inner, "@") {
			return inner
		}
		if i := strings.Index(inner, "#"); i >= 0 {
			inner = inner[:i]
		}
		return inner + "#" + display
	case *ast.ArrayType:
		// A named list is a message of its own in protobuf: field 1, repeated.
		return "wrap:" + resolve(p, file, t)
	case *ast.MapType:
		return resolve(p, file, t)
	case *ast.SelectorExpr:
		return resolve(p, file, t)
	}
	panic("what is " + full)
}

func resolve(p *pkg, file *ast.File, expr ast.Expr) string {
	switch t := expr.(type) {
	case *ast.Ident:
		switch t.Name {
		case "string", "bool", "int32", "int64", "float64", "byte", "int", "uint8", "uint32", "uint64", "any":
			return t.Name
		}
		return named(p, t.Name)
	case *ast.StarExpr:
		return "*" + resolve(p, file, t.X)
	case *ast.ArrayType:
		inner := resolve(p, file, t.Elt)
		if inner == "byte" {
			return "bytes"
		}
		return "[]" + inner
	case *ast.MapType:
		return "map:" + resolve(p, file, t.Value)
	case *ast.SelectorExpr:
		path := imported(file, t.X.(*ast.Ident).Name)
		if s, ok := special[path+"."+t.Sel.Name]; ok {
			return s
		}
		if packages[path] == nil {
			load(filepath.Join(apiDir, path), path)
		}
		return named(packages[path], t.Sel.Name)
	case *ast.InterfaceType:
		return "raw"
	}
	panic(fmt.Sprintf("what is %T", expr))
}

func marker(doc, name string) []string {
	var out []string
	for _, line := range strings.Split(doc, "\n") {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "+"+name+"=") {
			value := strings.TrimPrefix(line, "+"+name+"=")
			seen := false
			for _, o := range out {
				seen = seen || o == value
			}
			if !seen {
				out = append(out, value)
			}
		}
	}
	return out
}

// Whether a comment has a marker without a value.
func marked(doc, name string) bool {
	for _, line := range strings.Split(doc, "\n") {
		if strings.TrimSpace(line) == "+"+name {
			return true
		}
	}
	return false
}

func emit(out io.Writer, p *pkg, names []string, gates map[string]gate) {
	for _, name := range names {
		if values := p.values[name]; marked(p.docs[name], "enum") && len(values) > 0 {
			sort.Strings(values)
			fmt.Fprintf(out, "E %s.%s=%s\n", short(p.key), name, strings.Join(values, "|"))
		}
	}
	for _, name := range names {
		ts := p.types[name]
		st, ok := ts.Type.(*ast.StructType)
		if !ok || special[p.key+"."+name] != "" || !ts.Name.IsExported() {
			continue
		}
		line := "T " + p.key + "." + name
		if m := marker(p.docs[name], "structType"); len(m) > 0 {
			line += " " + m[0]
		}
		fmt.Fprintln(out, line)
		for _, field := range st.Fields.List {
			if field.Tag == nil {
				continue
			}
			raw, _ := strconv.Unquote(field.Tag.Value)
			tag := reflect.StructTag(raw)
			parts := strings.Split(tag.Get("json"), ",")
			if parts[0] == "-" {
				continue
			}
			flags := []string{}
			inline := len(field.Names) == 0 && parts[0] == ""
			if inline {
				flags = append(flags, "i")
			}
			for _, part := range parts[1:] {
				if part == "omitempty" {
					flags = append(flags, "o")
				}
				if part == "omitzero" {
					flags = append(flags, "z")
				}
			}
			number := "0"
			if pb := strings.Split(tag.Get("protobuf"), ","); len(pb) > 1 {
				number = pb[1]
			}
			if s := tag.Get("patchStrategy"); s != "" {
				flags = append(flags, "p:"+s)
			}
			if s := tag.Get("patchMergeKey"); s != "" {
				flags = append(flags, "k:"+s)
			}
			doc := markers(field.Doc)
			omitted := strings.Contains(tag.Get("json"), "omitempty")
			if omitted && marked(doc, "required") {
				flags = append(flags, "r")
			}
			if !omitted && !inline && marked(doc, "optional") {
				flags = append(flags, "n")
			}
			if m := marker(doc, "listType"); len(m) > 0 {
				l := "l:" + m[0]
				if keys := marker(doc, "listMapKey"); len(keys) > 0 {
					l += ":" + strings.Join(keys, ",")
				}
				flags = append(flags, l)
			}
			if m := marker(doc, "mapType"); len(m) > 0 {
				flags = append(flags, "m:"+m[0])
			}
			if m := marker(doc, "structType"); len(m) > 0 {
				flags = append(flags, "s:"+m[0])
			}
			if name := disabledGate(doc, gates); name != "" {
				flags = append(flags, "g:"+name)
			}
			fmt.Fprintf(out, "%s|%s|%s|%s\n", parts[0], number, resolve(p, p.files[name], field.Type), strings.Join(flags, ";"))
		}
	}
}

// The first feature gate of a field that is off by default; empty if there is none.
func disabledGate(doc string, gates map[string]gate) string {
	for _, name := range strings.Split(strings.Join(marker(doc, "featureGate"), ","), ",") {
		if gate, known := gates[name]; known && !gate.Default {
			return name
		}
	}
	return ""
}

// The packages of k8s.io/api that Balsa serves.
var groups = []string{
	"core/v1", "apps/v1", "authentication/v1", "authorization/v1", "autoscaling/v1", "autoscaling/v2", "batch/v1",
	"certificates/v1", "coordination/v1", "discovery/v1", "events/v1", "networking/v1", "node/v1", "policy/v1",
	"rbac/v1", "scheduling/v1", "storage/v1", "admissionregistration/v1", "flowcontrol/v1", "resource/v1",
	"storagemigration/v1",
}

func typeTable(gates map[string]gate) string {
	apiDir = moduleDir("k8s.io/api")
	load(filepath.Join(moduleDir("k8s.io/apimachinery"), "pkg/apis/meta/v1"), "meta/v1")
	for _, group := range groups {
		load(filepath.Join(apiDir, group), group)
	}
	load(filepath.Join(moduleDir("k8s.io/apiextensions-apiserver"), "pkg/apis/apiextensions/v1"), "apiextensions/v1")
	load(filepath.Join(moduleDir("k8s.io/kube-aggregator"), "pkg/apis/apiregistration/v1"), "apiregistration/v1")
	served := slices.Concat([]string{"meta/v1"}, groups, []string{"apiextensions/v1", "apiregistration/v1"})
	var out strings.Builder
	for _, key := range served {
		emit(&out, packages[key], packages[key].order, gates)
	}
	// Of other packages, only the types that those use. Emitting one may add more.
	for i := 0; i < len(used); i++ {
		if key, name, _ := strings.Cut(used[i], "."); !slices.Contains(served, key) {
			emit(&out, packages[key], []string{name}, gates)
		}
	}
	return out.String()
}
