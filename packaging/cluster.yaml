# The cluster that `decree serve` runs a node of. Put the same copy on every node.
#
# As it stands, the file describes three nodes on this machine, to try things out:
#
#     systemctl start decree@dc1 decree@dc2 decree@dc3
#     redis-cli -p 7001 SET greeting hello
#
# For a real cluster, write down the addresses of your machines before the first start; `decree apply` adds nodes later. Beyond
# loopback a node needs the users at the end of this file. Then, on each machine, with the name of its node:
#
#     decree check --config /etc/decree/cluster.yaml --node dc1 --data /var/lib/decree/dc1
#     systemctl enable --now decree@dc1
#
# docs/configuration.md explains every setting. It is installed with the documentation.

cluster: example

nodes:
  dc1: { datacenter: Datacenter1, peer: 127.0.0.1:7101, client: 127.0.0.1:7001 }
  dc2: { datacenter: Datacenter2, peer: 127.0.0.1:7102, client: 127.0.0.1:7002 }
  dc3: { datacenter: Datacenter3, peer: 127.0.0.1:7103, client: 127.0.0.1:7003 }

# Each shard has a range of keys, and may name the node that leads it. Together they should have all keys.
shards:
  shard1: { keys: "..n", leader: dc1 }
  shard2: { keys: "n..", leader: dc2 }

# Only root and the group decree should be able to read the password's file. To allow open access, write nopass in its place.
# users: |
#   user default on password-file=/etc/decree/password ~* &* +@all

# Without certificates, everybody who reaches a peer port can act as a node: see docs/security.md.
# tls: /etc/decree/certificates
