package config

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// fileKind is the value of a field's file tag.
type fileKind string

const (
	fileRead        fileKind = "read"        // a file or folder that the program reads, if no other kind fits
	fileWrite       fileKind = "write"       // a file or socket that the program creates
	fileServer      fileKind = "server"      // a file of a DHCP server; it may appear later, but must not be a directory
	fileURL         fileKind = "url"         // a URL, which names a file only if it is unix:PATH or an absolute path
	filePassword    fileKind = "password"    // a file that contains a password
	fileCA          fileKind = "ca"          // PEM certificates of trusted authorities
	fileCertificate fileKind = "certificate" // a PEM certificate with its chain
	fileKey         fileKind = "key"         // a PEM private key; the preceding struct field names its certificate
)

// walkTagged calls visit for each field of v that has the named struct tag, including nested fields, in the order of the fields. The argument
// key is the dotted configuration key of v itself.
func walkTagged(key string, v reflect.Value, tag string, visit func(key string, v reflect.Value, tags reflect.StructTag)) {
	switch v = reflect.Indirect(v); {
	case !v.IsValid() || !hasTag(v.Type(), tag): // saves walking a policy's relays: up to 30,000, without tags
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			walkTagged(fmt.Sprintf("%s[%d]", key, i), v.Index(i), tag, visit)
		}
	default:
		for field, value := range v.Fields() {
			if field.Tag.Get(tag) != "" {
				visit(joinKey(key, field.Tag.Get("yaml")), value, field.Tag)
			} else if hasTag(field.Type, tag) {
				walkTagged(joinKey(key, field.Tag.Get("yaml")), value, tag, visit)
			}
		}
	}
}

// hasTag reports whether any field of t, including nested fields, has the named struct tag.
func hasTag(t reflect.Type, tag string) bool {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if !hasKeys(t) {
		return false
	}
	for field := range t.Fields() {
		if field.Tag.Get(tag) != "" || hasTag(field.Type, tag) {
			return true
		}
	}
	return false
}

// applyTags applies the struct tags of the configuration that cfg points to. It checks each value against its range tag, and resolves each
// relative path that has a file tag. Call it once, before other checks.
func (c *checker) applyTags(cfg any) {
	walkTagged("", reflect.ValueOf(cfg), "range", c.checkRange)
	walkTagged("", reflect.ValueOf(cfg), "file", c.resolvePath)
}

// checkRange reports an error if a number or a duration is outside its range tag.
func (c *checker) checkRange(key string, v reflect.Value, tags reflect.StructTag) {
	r, err := parseRange(tags.Get("range"), v.Type())
	if err != nil {
		c.errorf(key, "cannot be checked: %v", err)
	} else if !r.contains(v.Convert(reflect.TypeFor[float64]()).Float()) {
		c.errorf(key, "%v, want %s", v.Interface(), cmp.Or(tags.Get("want"), r.describe(tags.Get("zero"))))
	}
}

// valueRange is a parsed range tag.
type valueRange struct {
	low, high     string  // the limits as the tag writes them; high is empty if there is no upper limit
	min, max      float64 // the same limits as numbers; durations are in nanoseconds
	above, orZero bool    // above means that min itself is excluded; orZero means that 0 is also allowed
}

func parseRange(tag string, t reflect.Type) (r valueRange, err error) {
	parse := func(s string) (float64, error) {
		if t != reflect.TypeFor[time.Duration]() {
			return strconv.ParseFloat(s, 64)
		}
		d, err := time.ParseDuration(s)
		return float64(d), err
	}
	tag, r.orZero = strings.CutPrefix(tag, "0|")
	tag, r.above = strings.CutPrefix(tag, ">")
	r.low, r.high, _ = strings.Cut(tag, ",")
	if r.min, err = parse(r.low); err == nil && r.high != "" {
		r.max, err = parse(r.high)
	}
	return r, err
}

// contains reports whether x is in the range. NaN never is.
func (r valueRange) contains(x float64) bool {
	return x == 0 && r.orZero || (x > r.min || x == r.min && !r.above) && (r.high == "" || x <= r.max)
}

// describe returns the range in words, for an error message. The argument zero explains what the value 0 means; it may be empty.
func (r valueRange) describe(zero string) string {
	switch {
	case r.above && r.high == "":
		return "more than " + r.low
	case r.above:
		return "more than " + r.low + " and up to " + r.high
	case zero != "" && r.high == "":
		return r.low + " (" + zero + ") or more"
	case zero != "":
		return r.low + " (" + zero + ") to " + r.high
	case r.high == "":
		return "at least " + r.low
	}
	return r.low + " to " + r.high
}

// resolvePath makes a relative path start from the folder of the configuration file.
func (c *checker) resolvePath(key string, v reflect.Value, tags reflect.StructTag) {
	kind, path, scheme := fileKind(tags.Get("file")), v.String(), ""
	if kind == fileURL {
		if path, scheme = strings.TrimPrefix(path, "unix:"), "unix:"; path == v.String() {
			return
		}
	}
	if path != "" && !filepath.IsAbs(path) {
		path = filepath.Join(c.folder, path)
		v.SetString(scheme + path)
	}
	if kind != fileServer {
		return
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		c.errorf(key, "%s is a directory: name the file in it", path)
	}
}
