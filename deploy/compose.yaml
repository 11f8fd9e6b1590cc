# Three nodes and a relay on one machine, to develop against. They have no TLS
# and no secret, and fail together with the machine.
#
#   docker load --input baton-0.6.0-image-x86_64.tar
#   docker compose --file deploy/compose.yaml up --detach
#   docker compose --file deploy/compose.yaml exec node1 baton status
#   docker compose --file deploy/compose.yaml exec relay \
#     baton-token sign --keys /var/lib/baton/keys.json --ns acme --user alice
#
# Tested with Podman, not with Docker (docs/reference/packages.md).

x-service: &service
  image: baton:0.6.0
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 15s

x-node: &node
  <<: *service
  healthcheck:
    test: [CMD, baton, --endpoints, "127.0.0.1:7201", --timeout, 2s, status]
    interval: 5s
    start_period: 60s

x-settings: &settings
  BATON_CLUSTER: compose
  BATON_PEERS: 1=node1:7101,2=node2:7101,3=node3:7101
  BATON_CLIENTS: 1=node1:7201,2=node2:7201,3=node3:7201
  BATON_HTTP: 1=node1:7301,2=node2:7301,3=node3:7301
  BATON_LISTEN_PEER: ":7101"
  BATON_LISTEN_CLIENT: ":7201"
  BATON_LISTEN_HTTP: ":7301"
  BATON_ENDPOINTS: &endpoints node1:7201,node2:7201,node3:7201

services:
  # No node depends on another one, because the first start needs all three.
  node1:
    <<: *node
    environment: { <<: *settings, BATON_ID: "1" }
    volumes: ["node1:/var/lib/baton"]
    ports: ["127.0.0.1:7301:7301"]
  node2:
    <<: *node
    environment: { <<: *settings, BATON_ID: "2" }
    volumes: ["node2:/var/lib/baton"]
    ports: ["127.0.0.1:7302:7301"]
  node3:
    <<: *node
    environment: { <<: *settings, BATON_ID: "3" }
    volumes: ["node3:/var/lib/baton"]
    ports: ["127.0.0.1:7303:7301"]

  relay:
    <<: *service
    command:
      - sh
      - -ec
      - |
        keys=/var/lib/baton/keys.json
        test -e $$keys || baton-token new-key -o $$keys
        exec baton-relay --keys $$keys
    environment:
      BATON_ENDPOINTS: *endpoints
      BATON_RELAY_LISTEN: ":7401"
      # Only this admits a page from a file. Each page still needs a token.
      BATON_RELAY_ORIGIN: "*"
    volumes: ["relay:/var/lib/baton"]
    ports: ["127.0.0.1:7401:7401"]

volumes:
  node1:
  node2:
  node3:
  relay:
