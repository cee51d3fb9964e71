# Builds what people install; nothing is published yet. `make release-test` builds and checks it.
version: 2
project_name: tidewire
dist: dist
builds:
  - main: ./cmd/tidewire
    binary: tidewire
    env: [CGO_ENABLED=0]
    # Without buildvcs, the program would not know its version where the environment turns it off.
    flags: [-trimpath, -buildvcs=true]
    ldflags: [-s -w]
    mod_timestamp: "{{ .CommitTimestamp }}"
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
archives:
  - formats: [tar.gz]
    format_overrides: [{goos: windows, formats: [zip]}]
    files: [LICENSE, README.md, CHANGELOG.md, examples/tidewire.yaml]
checksum: {name_template: checksums.txt}
snapshot: {version_template: "{{ .Env.VERSION }}"}
changelog: {disable: true}
release: {disable: true}
nfpms:
  - package_name: tidewire
    vendor: Tidewire
    maintainer: The Tidewire authors
    homepage: https://github.com/tidewire/tidewire
    description: |
      Realtime data server.
      Browsers and programs connect once and get channels with presence and
      history, and lists that follow a PostgreSQL, MySQL or SQLite database.
    license: MIT
    section: net
    formats: [deb, rpm]
    mtime: "{{ .CommitDate }}"
    scripts:
      postinstall: packaging/linux/postinstall.sh
      preremove: packaging/linux/preremove.sh
      postremove: packaging/linux/postremove.sh
    contents:
      - {src: packaging/linux/tidewire.service, dst: /usr/lib/systemd/system/tidewire.service}
      - {src: packaging/linux/tidewire.yaml, dst: /etc/tidewire/tidewire.yaml, type: config|noreplace}
      - {src: packaging/linux/tidewire.env, dst: /etc/tidewire/tidewire.env, type: config|noreplace, file_info: {mode: 0600}}
      - {src: examples/tidewire.yaml, dst: /usr/share/doc/tidewire/tidewire.yaml}
      - {src: LICENSE, dst: /usr/share/doc/tidewire/copyright}
      - {src: README.md, dst: /usr/share/doc/tidewire/README.md}
