#include "server/api/security_messages.h"

namespace varve::server {

void WriteMessage(const UserInfo& in, v1::User* out) {
  out->set_name(in.name);
  out->set_super_user(in.super_user);
  out->set_created_ms(in.created.value());
  out->mutable_tags()->Assign(in.tags.begin(), in.tags.end());
  for (const CredentialInfo& credential : in.credentials) {
    v1::Credential* added = out->add_credentials();
    added->set_id(credential.id);
    added->set_created_ms(credential.created.value());
    for (const CredentialInfo::Scram& scram : credential.mechanisms) {
      added->add_mechanisms(scram.mechanism == ScramMechanism::kSha256 ? "SCRAM-SHA-256"
                                                                       : "SCRAM-SHA-512");
    }
  }
}

void WriteMessage(const Acl& in, v1::Acl* out) {
  out->set_user(in.user);
  out->set_resource(static_cast<v1::AclResource>(static_cast<int>(in.kind) + 1));
  out->set_name(in.name);
  out->set_prefixed(in.pattern == PatternType::kPrefixed);
  out->set_operation(static_cast<v1::AclOperation>(in.operation));
  out->set_deny(!in.allow);
  out->set_host(in.host);
  out->set_virtual_host(in.virtual_host);
}

void WriteMessage(const ConnectionInfo& in, v1::ClientConnection* out) {
  out->set_node(in.node.value());
  out->set_id(in.socket.id);
  out->set_listener(in.socket.listener);
  out->set_address(in.socket.address);
  out->set_received_bytes(in.socket.received_bytes);
  out->set_sent_bytes(in.socket.sent_bytes);
  out->set_received_packets(in.socket.received_packets);
  out->set_sent_packets(in.socket.sent_packets);
  out->set_unsent_bytes(in.socket.unsent_bytes);
  out->set_user(in.user);
  out->set_client_name(in.client_name);
  out->set_client_id(in.client_id);
  out->set_tls(in.tls);
  out->set_virtual_host(in.virtual_host);
  out->set_received_bytes_per_second(in.received_bytes_per_second);
  out->set_sent_bytes_per_second(in.sent_bytes_per_second);
  out->set_memory_bytes(in.memory_bytes);
  for (const uint16_t number : in.channels) out->add_channels(number);
  out->set_age_ms(static_cast<uint64_t>(in.age / kMillisecond));
}

void WriteMessage(const ThrottledClientInfo& in, v1::ThrottledClient* out) {
  out->set_node(in.node.value());
  out->set_protocol(in.protocol);
  out->set_address(in.address);
  out->set_user(in.user);
  out->set_client_id(in.client_id);
  out->set_quota(in.consumes ? "consume" : "produce");
  out->set_quota_bytes_per_second(in.quota_bytes_per_second);
  out->set_delay_ms(static_cast<uint64_t>(in.delay / kMillisecond));
}

}  // namespace varve::server
