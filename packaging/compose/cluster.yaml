# The cluster file of compose.yaml. The hosts are the names of its services.
cluster: decree
nodes:
  decree-0:
    datacenter: zone-0
    peer: decree-0:16379
    client: decree-0:6379
    http: decree-0:7201
    listen: 0.0.0.0
  decree-1:
    datacenter: zone-1
    peer: decree-1:16379
    client: decree-1:6379
    http: decree-1:7201
    listen: 0.0.0.0
  decree-2:
    datacenter: zone-2
    peer: decree-2:16379
    client: decree-2:6379
    http: decree-2:7201
    listen: 0.0.0.0
shards:
  shard1: { keys: "*" }
replace: automatic
users: |
  user default on password-env=DECREE_PASSWORD ~* &* +@all
