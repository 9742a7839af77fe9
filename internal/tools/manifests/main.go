// Command manifests decodes YAML files strictly, as the Kubernetes API does: an unknown field is an error. It prints the objects
// as one JSON list.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/runtime"
	serializer "k8s.io/apimachinery/pkg/runtime/serializer/json"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "manifests:", err)
		os.Exit(1)
	}
}

func run(files []string, to io.Writer) error {
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), appsv1.AddToScheme(scheme), policyv1.AddToScheme(scheme)); err != nil {
		return fmt.Errorf("know the API's types: %w", err)
	}
	strict := serializer.NewSerializerWithOptions(serializer.DefaultMetaFactory, scheme, scheme, serializer.SerializerOptions{Yaml: true, Strict: true})
	var objects []runtime.Object
	var wrong error
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for i, document := range strings.Split(string(text), "\n---\n") {
			object, _, err := strict.Decode([]byte(document), nil, nil)
			if err != nil {
				wrong = errors.Join(wrong, fmt.Errorf("%s, object %d: %w", file, i+1, err))
			}
			objects = append(objects, object)
		}
	}
	if wrong != nil {
		return wrong
	}
	return json.NewEncoder(to).Encode(objects)
}
