# Use this file after compose.yaml under podman; see docs/operations/containers.md.
#
# The bridge of netavark 1.4 changes its MAC address when a container starts or stops. The name server is on that
# bridge, so no name resolves until a container's ARP entry expires. These settings renew the entry within seconds.
x-arp: &arp
  sysctls:
    net.ipv4.neigh.eth0.base_reachable_time_ms: 500
    net.ipv4.neigh.eth0.delay_first_probe_time: 0
    net.ipv4.neigh.eth0.ucast_solicit: 0
    net.ipv4.neigh.eth0.mcast_resolicit: 3
  dns_opt: ["timeout:1", "attempts:5"]
  environment:
    GRPC_DNS_RESOLVER: native  # gRPC's own resolver can take 5 s to repeat a lost query.

services:
  varve-1: *arp
  varve-2: *arp
  varve-3: *arp
  prometheus: *arp
  grafana: *arp
