// Package freshcache has a test with a common mistake, which BALSA_ENVTEST_WATCH_LAG exposes. tests/tests/e2e/envtest.rs runs it.
package freshcache

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/cluster"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

func TestReadsItsOwnWriteFromTheCache(t *testing.T) {
	must := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	environment := &envtest.Environment{}
	config, err := environment.Start()
	must("start", err)
	t.Cleanup(func() { must("stop", environment.Stop()) })
	cached, err := cluster.New(config)
	must("connect", err)
	go cached.Start(t.Context())
	cached.GetCache().WaitForCacheSync(t.Context())
	must("list", cached.GetClient().List(t.Context(), &corev1.ConfigMapList{}))

	settings := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "settings"}}
	must("create", cached.GetClient().Create(t.Context(), settings))
	// The mistake: a fixed time for the cache to catch up.
	time.Sleep(time.Second)
	must("the cache lacks it", cached.GetClient().Get(t.Context(), client.ObjectKeyFromObject(settings), settings))
}
