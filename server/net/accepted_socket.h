// AcceptedSocket: a view of a connection whose descriptor a listener owns.
#ifndef VARVE_SERVER_NET_ACCEPTED_SOCKET_H_
#define VARVE_SERVER_NET_ACCEPTED_SOCKET_H_

#include <cstdint>
#include <optional>
#include <string>

#include "common/env/clock.h"

namespace varve::server {

// Identifies the socket behind a descriptor; 0 if it is closed or is something else.
uint64_t SocketInode(int descriptor);

// The owner may close the descriptor at any time, and its number may be reused. The methods detect
// that by the inode. Thread-safe.
struct AcceptedSocket {
  struct Traffic {
    std::string address;  // the client's host:port
    uint64_t received_bytes = 0;
    uint64_t sent_bytes = 0;        // that the client has acknowledged
    uint64_t received_packets = 0;  // with payload
    uint64_t sent_packets = 0;
    uint64_t unsent_bytes = 0;
    uint64_t all_received_packets = 0;  // including bare acknowledgements
  };
  // Nothing if the connection has ended.
  [[nodiscard]] std::optional<Traffic> ReadTraffic() const;
  // Resets the connection, and leaves the descriptor to its owner. False if it has ended already.
  [[nodiscard]] bool Reset() const;

  int descriptor = -1;
  uint64_t inode = 0;
  std::string listener;
  MonoTime accepted_at;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_ACCEPTED_SOCKET_H_
