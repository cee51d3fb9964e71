package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
)

// TestPage requests a page as an application's own test would, and prints it.
func TestPage(t *testing.T) {
	db = open(os.Getenv("DATABASE_URL"), false)
	response := httptest.NewRecorder()
	newHandler().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/page/plain?v=1", nil))
	fmt.Print(response.Body)
}
