// hello.go: go run hello.go
package main

import (
	"fmt"
	"log"
	"net/http"
	"strings"
)

func main() {
	body := strings.NewReader(`{"data": {"text": "Hello from Go"}}`)
	request, err := http.NewRequest("POST", "http://localhost:8080/v1/channels/hello/messages", body)
	if err != nil {
		log.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer DEVELOPMENT_KEY")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(response.Status)
}
