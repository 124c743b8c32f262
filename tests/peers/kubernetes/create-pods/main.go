// Command create-pods is the client of `cargo balsa bench creates`. It creates pods of one container over HTTP/1.1 with TLS
// and a token, and prints the rate and the latencies as JSON.
package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
)

var (
	url       = flag.String("url", "", "URL of a namespace's pods")
	authority = flag.String("ca", "", "file with the certificate of the server's authority")
	token     = flag.String("token", "", "bearer token")
	media     = flag.String("media", runtime.ContentTypeJSON, "media type of requests and responses")
	pods      = flag.Int("pods", 5000, "pods to create")
	clients   = flag.Int("clients", 50, "concurrent requests, each on its own connection")
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func name(number int) string {
	return fmt.Sprintf("pod-%06d", number)
}

func pod(number int) *core.Pod {
	return &core.Pod{
		TypeMeta:   meta.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: meta.ObjectMeta{Name: name(number), Labels: map[string]string{"app": "bench"}},
		Spec:       core.PodSpec{Containers: []core.Container{{Name: "app", Image: "registry.example/app:1.2.3"}}},
	}
}

func newCodec() runtime.Serializer {
	scheme := runtime.NewScheme()
	if err := core.AddToScheme(scheme); err != nil {
		log.Fatal(err)
	}
	info, found := runtime.SerializerInfoForMediaType(serializer.NewCodecFactory(scheme).SupportedMediaTypes(), *media)
	if !found {
		log.Fatalf("unknown media type %q", *media)
	}
	return info.Serializer
}

func newClient() *http.Client {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(must(os.ReadFile(*authority))) {
		log.Fatalf("no certificate in %s", *authority)
	}
	// A transport with its own TLS settings does not offer HTTP/2.
	return &http.Client{Transport: &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: roots},
		MaxConnsPerHost:     *clients,
		MaxIdleConnsPerHost: *clients,
	}}
}

// create returns the body of the response. No request is retried, which would hide a failure in the figures.
func create(client *http.Client, body []byte) []byte {
	request := must(http.NewRequest(http.MethodPost, *url, bytes.NewReader(body)))
	request.Header.Set("Authorization", "Bearer "+*token)
	request.Header.Set("Content-Type", *media)
	request.Header.Set("Accept", *media)
	response := must(client.Do(request))
	defer response.Body.Close()
	answer := bytes.NewBuffer(make([]byte, 0, 4096))
	must(answer.ReadFrom(response.Body))
	if response.StatusCode != http.StatusCreated {
		log.Fatalf("%s: %q", response.Status, answer)
	}
	return answer.Bytes()
}

func main() {
	flag.Parse()
	codec := newCodec()
	client := newClient()

	// The client shares the cores with the servers, so it encodes before the measurement and decodes after it.
	requests := make([][]byte, *pods)
	for number := range requests {
		requests[number] = must(runtime.Encode(codec, pod(number)))
	}

	responses := make([][]byte, *pods)
	milliseconds := make([]float64, *pods)
	var taken atomic.Int64
	var workers sync.WaitGroup
	started := time.Now()
	for range *clients {
		workers.Go(func() {
			for {
				number := int(taken.Add(1)) - 1
				if number >= *pods {
					return
				}
				sent := time.Now()
				responses[number] = create(client, requests[number])
				milliseconds[number] = time.Since(sent).Seconds() * 1000
			}
		})
	}
	workers.Wait()
	elapsed := time.Since(started)

	for number, response := range responses {
		created, isPod := must(runtime.Decode(codec, response)).(*core.Pod)
		if !isPod || created.Name != name(number) || created.ResourceVersion == "" {
			log.Fatalf("the response for %s is not the stored pod: %q", name(number), response)
		}
	}
	slices.Sort(milliseconds)
	fmt.Println(string(must(json.Marshal(map[string]any{
		"per_s":  int(float64(*pods) / elapsed.Seconds()),
		"p50_ms": milliseconds[*pods/2],
		"p99_ms": milliseconds[*pods*99/100],
	}))))
}
