# The harness in an image, for CI systems that run everything in containers. `harness node` makes it a node of the reference
# cluster too; see examples/compose.
#
#   docker build --tag harness:local .
#   docker run --rm --volume "$PWD/results:/work/results" harness:local run --faults partition,kill
#
# docs/test/platforms.md says which rights other systems need.
FROM rust:1-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo install --locked --path harness --root /usr/local

FROM debian:bookworm-slim
COPY --from=build /usr/local/bin/harness /usr/local/bin/harness
WORKDIR /work
ENTRYPOINT ["harness"]
