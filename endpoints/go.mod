module github.com/tidewire/tidewire/endpoints

go 1.27.0
