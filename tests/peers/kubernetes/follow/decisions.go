// What differs between two releases of Kubernetes and needs a person's decision.

package main

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The latest state of a feature gate.
type gate struct {
	Default    bool
	PreRelease string
}

func readGates(kubernetes string) map[string]gate {
	var list []struct {
		Name           string
		VersionedSpecs []gate
	}
	readYAML(filepath.Join(kubernetes, "test/compatibility_lifecycle/reference/versioned_feature_list.yaml"), &list)
	gates := map[string]gate{}
	for _, feature := range list {
		gates[feature.Name] = feature.VersionedSpecs[len(feature.VersionedSpecs)-1]
	}
	return gates
}

func changedGates(old, new map[string]gate) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(new)) {
		if now := new[name]; now.Default != old[name].Default {
			lines = append(lines, fmt.Sprintf("%s %s (%s)", map[bool]string{true: "+", false: "-"}[now.Default], name, now.PreRelease))
		}
	}
	return lines
}

// The resources and subresources of stable group versions.
func stableResources(kubernetes string) (names []string) {
	files, _ := filepath.Glob(filepath.Join(kubernetes, "api/discovery/*__v[0-9].json"))
	for _, file := range files {
		var list meta.APIResourceList
		readYAML(file, &list)
		for _, resource := range list.APIResources {
			names = append(names, list.GroupVersion+" "+resource.Name)
		}
	}
	return names
}

// The fields of a type table, as `TYPE.FIELD`, and the values of its enumerations. Disabled ones need no decision.
func enabledFields(table string) (names []string) {
	var owner string
	for line := range strings.Lines(table) {
		line = strings.TrimSpace(line)
		if enum, ok := strings.CutPrefix(line, "E "); ok {
			name, values, _ := strings.Cut(enum, "=")
			for value := range strings.SplitSeq(values, "|") {
				names = append(names, name+"="+value)
			}
		} else if head, ok := strings.CutPrefix(line, "T "); ok {
			owner = strings.Fields(head)[0]
		} else if !disabledFlag.MatchString(line) {
			name, _, _ := strings.Cut(line, "|")
			names = append(names, owner+"."+name)
		}
	}
	return names
}

var disabledFlag = regexp.MustCompile(`[|;]g:`)

// Of the types that are new or gone, the field that refers to them is enough.
func changedFields(old, new string) []string {
	inBoth := func(line string) bool {
		owner, _, isValue := strings.Cut(line[2:], "=")
		head := regexp.MustCompile(`(?m)^E ` + regexp.QuoteMeta(owner) + `=`)
		if !isValue {
			head = regexp.MustCompile(`(?m)^T ` + regexp.QuoteMeta(owner[:strings.LastIndex(owner, ".")]) + `( |$)`)
		}
		return head.MatchString(old) && head.MatchString(new)
	}
	return slices.DeleteFunc(difference(enabledFields(old), enabledFields(new)), func(line string) bool { return !inBoth(line) })
}

func difference(old, new []string) (lines []string) {
	for _, name := range new {
		if !slices.Contains(old, name) {
			lines = append(lines, "+ "+name)
		}
	}
	for _, name := range old {
		if !slices.Contains(new, name) {
			lines = append(lines, "- "+name)
		}
	}
	return lines
}
