// Package fieldtest gives tests access to the unexported fields of another package's struct. The tests of an internal package need this access when an
// outer package keeps the value under test in such a field. An export_test.go cannot help, because only the tests in its own folder see it.
package fieldtest

import (
	"fmt"
	"reflect"
	"unsafe"
)

// Of returns a function that gives the address of a field of S, and is cheap enough for benchmarks. Several names lead into nested structs.
// It panics unless there is such a field of the type F.
func Of[S, F any](names ...string) func(*S) *F {
	typ, offset := reflect.TypeFor[S](), uintptr(0)
	for _, name := range names {
		field, ok := typ.FieldByName(name)
		if !ok || len(field.Index) != 1 {
			panic(fmt.Sprintf("%v has no field %s", typ, name))
		}
		typ, offset = field.Type, offset+field.Offset
	}
	if want := reflect.TypeFor[F](); typ != want {
		panic(fmt.Sprintf("the field %v has the type %v, not %v", names, typ, want))
	}
	return func(s *S) *F { return (*F)(unsafe.Add(unsafe.Pointer(s), offset)) }
}

// Reader is like Of, but its function gives the value of the field.
func Reader[S, F any](names ...string) func(*S) F {
	field := Of[S, F](names...)
	return func(s *S) F { return *field(s) }
}
