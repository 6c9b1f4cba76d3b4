#!/usr/bin/env bash
# Builds and vets the store: `build.sh PROGRAM`. The generated code stays in a temporary folder.
# The libraries come from GOPATH, by default from where Debian installs them. README.md lists the packages.
set -euo pipefail
program=$(realpath -m "${1:?name the program to write}")
cd "$(dirname "$0")"
build=$(mktemp -d)
trap 'rm -r "$build"' EXIT

mkdir -p "$build/src/store"
cp ./*.go "$build/src/store"
protoc --go_out="$build/src" --go-grpc_out="$build/src" kv.proto raft.proto

export GO111MODULE=off CGO_ENABLED=0 GOPATH=$build:${GOPATH:-/usr/share/gocode}
go build -o "$program" store
go vet store
