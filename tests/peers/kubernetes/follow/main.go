// Command follow regenerates Balsa's tables from the Kubernetes release that this module pins, and lists what needs a
// decision. tests/peers/follow runs it, with the repository's root and the release to compare with.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"sigs.k8s.io/yaml"
)

func main() {
	root, oldVersion := os.Args[1], os.Args[2]
	old, new := moduleDir("k8s.io/kubernetes@"+oldVersion), moduleDir("k8s.io/kubernetes")
	gates := readGates(new)

	types := typeTable(gates)
	writeFile(filepath.Join(root, "lib/api/data/types.txt"), types)
	roles := filepath.Join(root, "apiserver/data/roles.txt")
	writeFile(roles, comments(readFile(roles))+roleTable(new))

	section("Feature gates that are now on (+) or off (-) by default", changedGates(readGates(old), gates))
	section("Stable resources", difference(stableResources(old), stableResources(new)))
	section("Enabled fields and values", changedFields(output("git", "-C", root, "show", "HEAD:lib/api/data/types.txt"), types))
	section("Bug fixes on a pod's way", newFixes(old, new))
	section("Conformance specs to add to a tier (+), or taken out of one (-)", renameSpecs(filepath.Join(root, "tests/peers/tiers"), new))
}

func section(title string, lines []string) {
	fmt.Printf("\n%s: %d\n", title, len(lines))
	for _, line := range lines {
		fmt.Println(" ", line)
	}
}

func comments(text string) (out string) {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			out += line
		}
	}
	return out
}

func moduleDir(module string) string {
	var downloaded struct{ Dir string }
	check(json.Unmarshal([]byte(output("go", "mod", "download", "-json", module)), &downloaded))
	return downloaded.Dir
}

func output(program string, arguments ...string) string {
	command := exec.Command(program, arguments...)
	command.Stderr = os.Stderr
	out, err := command.Output()
	if err != nil {
		check(fmt.Errorf("%s: %w\n%s", command, err, out))
	}
	return string(out)
}

func readYAML(path string, into any) {
	if err := yaml.Unmarshal([]byte(readFile(path)), into); err != nil {
		check(fmt.Errorf("%s: %w", path, err))
	}
}

func readFile(path string) string {
	bytes, err := os.ReadFile(path)
	check(err)
	return string(bytes)
}

// Leaves a file alone that has this text already, so that cargo does not rebuild.
func writeFile(path, text string) {
	if readFile(path) != text {
		check(os.WriteFile(path, []byte(text), 0o644))
	}
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "follow:", err)
		os.Exit(1)
	}
}
