# Three agents on one machine: TIDINGS_HTTP_TOKEN=$(openssl rand -hex 32) docker compose -f docs/operations/compose.yaml up
x-agent: &agent
  image: tidings
  environment:
    TIDINGS_HTTP_TOKEN: "${TIDINGS_HTTP_TOKEN:?every caller shows it}"
    TIDINGS_KEY_FILE: /home/nonroot/key
  # Each agent makes a data directory of its own in the volume `state`.
  volumes: ["key:/home/nonroot:ro", "state:/var/lib/tidings"]
  depends_on: {key: {condition: service_completed_successfully}}
  # On SIGTERM, the agent leaves the cluster within 11 s.
  stop_grace_period: 20s
  # Docker also restarts after exit code 3: the agent left, but could not notify enough peers. To stop an agent for
  # good, use `docker compose stop NAME`, not `tidings leave`.
  restart: on-failure
  read_only: true
  cap_drop: [ALL]

volumes:
  key:
  state:

services:
  # Creates the encryption key at the first start. The image's user owns this folder, and so owns a new volume there.
  # Only this service builds the shared image, because two concurrent builds of one tag would fail.
  key:
    image: tidings
    build: {context: ../.., dockerfile: docs/operations/Dockerfile}
    command: ["keygen", "--if-missing", "/home/nonroot/key"]
    volumes: ["key:/home/nonroot"]
    read_only: true
    cap_drop: [ALL]
  one:
    <<: *agent
    pull_policy: never
    command: ["agent", "--name=one", "--listen=0.0.0.0:7000", "--advertise=one:7000", "--seed=two:7000", "--http=0.0.0.0:8000", "--http-announce"]
    ports: ["127.0.0.1:8001:8000"]
  two:
    <<: *agent
    pull_policy: never
    command: ["agent", "--name=two", "--listen=0.0.0.0:7000", "--advertise=two:7000", "--seed=one:7000", "--http=0.0.0.0:8000", "--http-announce"]
    ports: ["127.0.0.1:8002:8000"]
  three:
    <<: *agent
    pull_policy: never
    command: ["agent", "--name=three", "--listen=0.0.0.0:7000", "--advertise=three:7000", "--seed=one:7000", "--http=0.0.0.0:8000", "--http-announce"]
    ports: ["127.0.0.1:8003:8000"]
