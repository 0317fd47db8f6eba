# An image of the agent: docker build -t tidings -f docs/operations/Dockerfile .
FROM rust:1-slim-trixie AS build
WORKDIR /tidings
COPY . .
RUN cargo build --locked --profile dist -p tidings && mkdir /state

# A C library, certificates and no shell. It runs as user 65532.
FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build /tidings/target/dist/tidings /usr/local/bin/tidings
# The agent's data directory is in here. Mount a volume, or it is lost with the container.
COPY --from=build --chown=65532:65532 /state /var/lib/tidings
ENV STATE_DIRECTORY=/var/lib/tidings
EXPOSE 7000/tcp 7000/udp 8000/tcp
ENTRYPOINT ["/usr/local/bin/tidings"]
CMD ["agent", "--help"]
