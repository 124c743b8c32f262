// The tiers of the conformance specs (tests/peers/tiers), under the names that a release gives them.

package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var tags = regexp.MustCompile(`\[[^]]*\]`)

// Releases add and move tags such as [Serial], so a spec is known by its words.
func words(name string) string {
	return strings.Join(strings.Fields(tags.ReplaceAllString(name, "")), " ")
}

// Renames the specs in the tiers' files and removes those that are gone. Returns those, and the specs that are in no tier.
func renameSpecs(folder, kubernetes string) (lines []string) {
	var specs []struct{ Codename string }
	readYAML(filepath.Join(kubernetes, "test/conformance/testdata/conformance.yaml"), &specs)
	var left []string
	for _, spec := range specs {
		left = append(left, spec.Codename)
	}
	files, _ := filepath.Glob(filepath.Join(folder, "T*.txt"))
	for _, file := range files {
		var names []string
		for name := range strings.SplitSeq(strings.TrimSpace(readFile(file)), "\n") {
			i := slices.IndexFunc(left, func(spec string) bool { return words(spec) == words(name) })
			if i < 0 {
				lines = append(lines, "- "+name)
				continue
			}
			names = append(names, left[i])
			left = slices.Delete(left, i, i+1)
		}
		slices.Sort(names)
		writeFile(file, strings.Join(names, "\n")+"\n")
	}
	for _, name := range left {
		lines = append(lines, "+ "+name)
	}
	return lines
}
