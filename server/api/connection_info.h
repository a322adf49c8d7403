// What operators see of a client connection.
#ifndef VARVE_SERVER_API_CONNECTION_INFO_H_
#define VARVE_SERVER_API_CONNECTION_INFO_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

class ClientShare;

// What the operating system knows of a connection.
struct SocketInfo {
  uint64_t id = 0;
  std::string listener;  // "kafka", "external_grpc"
  std::string address;   // the client's host:port
  MonoTime accepted_at;
  uint64_t received_bytes = 0;
  uint64_t sent_bytes = 0;
  uint64_t received_packets = 0;
  uint64_t sent_packets = 0;
  uint64_t unsent_bytes = 0;
};

struct ConnectionInfo {
  NodeId node;
  SocketInfo socket;
  std::string user = {};  // empty until the listener knows it
  std::string client_name = {};
  bool tls = false;
  Nanos age = 0;
  uint64_t received_bytes_per_second = 0;
  uint64_t sent_bytes_per_second = 0;
  uint64_t memory_bytes = 0;
  std::string virtual_host = {};          // of an open AMQP connection
  std::weak_ptr<ClientShare> share = {};  // that of the connection's requests
  std::vector<uint16_t> channels = {};    // the open ones of an AMQP connection
  std::string client_id = {};
};

// As v1::PasswordUse.
struct PasswordUseInfo {
  uint64_t credential = 0;
  std::string listener;
  std::string address;
  std::string client_name;
  uint32_t connections = 0;
  Nanos idle = 0;
};

// As v1::ThrottledClient.
struct ThrottledClientInfo {
  NodeId node;
  std::string protocol;
  std::string address;
  std::string user;
  std::string client_id;
  bool consumes = false;
  uint64_t quota_bytes_per_second = 0;
  Nanos delay = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_CONNECTION_INFO_H_
