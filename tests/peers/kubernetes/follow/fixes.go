package main

import (
	"path/filepath"
	"regexp"
	"strings"
)

var (
	pullRequest = regexp.MustCompile(`\(\[(#\d+)\]\(`)
	// The groups that own a part of a pod's way.
	podGroups = regexp.MustCompile(`\[SIG [^\]]*\b(Apps|Auth|Node|Scheduling|Storage)\b`)
)

// newFixes lists the bug fixes in the changelog of the new release that the old one's lacks. A release has only the
// changelog of its own minor version.
func newFixes(old, new string) (lines []string) {
	known := changelog(old)
	listed := map[string]bool{}
	for _, section := range strings.Split(changelog(new), "\n#") {
		title, entries, _ := strings.Cut(section, "\n")
		if !strings.HasSuffix(title, "# Bug or Regression") {
			continue
		}
		for _, entry := range strings.Split(entries, "\n- ") {
			found := pullRequest.FindStringSubmatchIndex(entry)
			if found == nil || !podGroups.MatchString(entry) {
				continue
			}
			number := entry[found[2]:found[3]]
			if !listed[number] && !strings.Contains(known, "["+number+"]") {
				listed[number] = true
				lines = append(lines, number+" "+strings.Join(strings.Fields(entry[:found[0]]), " "))
			}
		}
	}
	return lines
}

func changelog(source string) (text string) {
	paths, err := filepath.Glob(filepath.Join(source, "CHANGELOG/CHANGELOG-*.md"))
	check(err)
	for _, path := range paths {
		text += readFile(path)
	}
	return text
}
