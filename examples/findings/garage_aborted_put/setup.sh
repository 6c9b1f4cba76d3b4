#!/bin/sh
# Forms a cluster of the nodes in the arguments, each as ID@ADDRESS, and creates a bucket. Steps that are already done may fail.
export GARAGE_RPC_HOST="$1"
for node; do
  garage node connect "$node"
  garage layout assign --zone test --capacity 1G "${node%@*}"
done
garage layout apply --version 1
key=$(printf GK%024d 0)
garage bucket create test
garage key import --yes "$key" "$(printf %064d 0)"
garage bucket allow --read --write test --key "$key"
