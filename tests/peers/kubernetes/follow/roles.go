// The roles and bindings that kube-apiserver creates at its first start, in the notation of apiserver/data/roles.txt.

package main

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	rbac "k8s.io/api/rbac/v1"
)

// Any of the four kinds.
type rbacObject struct {
	rbac.ClusterRole
	RoleRef  rbac.RoleRef
	Subjects []rbac.Subject
}

func roleTable(kubernetes string) string {
	var out strings.Builder
	for _, file := range []string{
		"cluster-roles", "controller-roles", "namespace-roles",
		"cluster-role-bindings", "controller-role-bindings", "namespace-role-bindings",
	} {
		var list struct{ Items []rbacObject }
		readYAML(filepath.Join(kubernetes, "plugin/pkg/auth/authorizer/rbac/bootstrappolicy/testdata", file+".yaml"), &list)
		for _, object := range list.Items {
			fmt.Fprintln(&out, object.Kind, path.Join(object.Namespace, object.Name))
			for _, line := range roleLines(object) {
				fmt.Fprintln(&out, " ", line)
			}
		}
	}
	return out.String()
}

func roleLines(object rbacObject) (lines []string) {
	labels := func(word string, labels map[string]string) {
		for _, key := range slices.Sorted(maps.Keys(labels)) {
			if key != "kubernetes.io/bootstrapping" {
				lines = append(lines, word+" "+key+"="+labels[key])
			}
		}
	}
	labels("label", object.Labels)
	if object.AggregationRule != nil {
		for _, selector := range object.AggregationRule.ClusterRoleSelectors {
			labels("sum", selector.MatchLabels)
		}
	}
	for _, rule := range object.Rules {
		if len(rule.NonResourceURLs) > 0 {
			lines = append(lines, commas(rule.Verbs)+" at "+commas(rule.NonResourceURLs))
			continue
		}
		words := []string{commas(rule.Verbs), commas(rule.APIGroups), commas(rule.Resources), commas(rule.ResourceNames)}
		lines = append(lines, strings.TrimSpace(strings.Join(words, " ")))
	}
	if object.RoleRef.Name != "" {
		lines = append(lines, "role "+object.RoleRef.Kind+"/"+object.RoleRef.Name)
	}
	for _, subject := range object.Subjects {
		lines = append(lines, "subject "+subject.Kind+" "+strings.TrimPrefix(subject.Namespace+":"+subject.Name, ":"))
	}
	return lines
}

// The only empty word is the name of the core group.
func commas(words []string) string {
	named := slices.Clone(words)
	if i := slices.Index(named, ""); i >= 0 {
		named[i] = "core"
	}
	return strings.Join(named, ",")
}
