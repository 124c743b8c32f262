//go:build tools

// These imports keep in go.sum what controller-runtime's own suites need. tests/tests/e2e/envtest.rs runs them.
package main

import (
	_ "sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	_ "sigs.k8s.io/controller-runtime/pkg/webhook"
)
