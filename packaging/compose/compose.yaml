# Three nodes on one machine: docs/containers.md, "Compose".
name: decree

x-node: &node
  image: localhost/decree:0.8.0
  command: [serve]
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # With this check, `up --wait` returns once the node votes and has caught up. The image has no curl.
  healthcheck:
    test:
      - CMD
      - bash
      - -c
      - exec 3<>/dev/tcp/127.0.0.1/7201 && printf 'GET /in-service HTTP/1.0\r\n\r\n' >&3 && head -n 1 <&3 | grep ' 200 '
    interval: 5s
    timeout: 5s
    retries: 3
    start_period: 1h

x-variables: &variables
  DECREE_CONFIG: /etc/decree/cluster.yaml
  DECREE_PASSWORD: ${DECREE_PASSWORD:?set it to the password for clients}

services:
  decree-0:
    <<: *node
    environment:
      <<: *variables
      DECREE_NODE: decree-0
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:7201:7201"]
    volumes: ["data-0:/var/lib/decree", "./cluster.yaml:/etc/decree/cluster.yaml:ro,z"]
  decree-1:
    <<: *node
    environment:
      <<: *variables
      DECREE_NODE: decree-1
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:7202:7201"]
    volumes: ["data-1:/var/lib/decree", "./cluster.yaml:/etc/decree/cluster.yaml:ro,z"]
  decree-2:
    <<: *node
    environment:
      <<: *variables
      DECREE_NODE: decree-2
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:7203:7201"]
    volumes: ["data-2:/var/lib/decree", "./cluster.yaml:/etc/decree/cluster.yaml:ro,z"]

volumes:
  data-0:
  data-1:
  data-2:
