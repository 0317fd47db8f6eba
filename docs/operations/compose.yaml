# Three agents on one machine: TIDINGS_HTTP_TOKEN=$(openssl rand -hex 32) docker compose -f docs/operations/compose.yaml up
x-agent: &agent
  image: tidings
  environment:
    TIDINGS_HTTP_TOKEN: "${TIDINGS_HTTP_TOKEN:?every caller shows it}"
    TIDINGS_KEY_FILE: /home/nonroot/key
  volumes: ["key:/home/nonroot:ro"]
  depends_on: {key: {condition: service_completed_successfully}}
  # SIGTERM makes it leave: 11 s at most.
  stop_grace_period: 20s
  # Docker takes exit code 3 for a failure, too: the agent left, but could not tell enough of the others. To end an agent for
  # good, use `docker compose stop NAME` and not `tidings leave`.
  restart: on-failure
  read_only: true
  cap_drop: [ALL]

volumes:
  key:

services:
  # Makes the cluster's key at the first start. The folder is the image user's own, and so is a new volume there. Only this
  # service builds the image that all use: two that export one tag at the same time would fail.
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
