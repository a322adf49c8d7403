// Where the broker is that `varve queue move` takes messages from, and which queues it has.
#ifndef VARVE_CLIENT_CLI_MOVE_SOURCE_ADDRESS_H_
#define VARVE_CLIENT_CLI_MOVE_SOURCE_ADDRESS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/error.h"
#include "varve/status.h"

namespace varve::cli {

struct SourceAddress {
  bool tls = false;
  std::string host = "localhost";
  uint16_t port = 0;
  std::string user = "guest";
  std::string password = "guest";
  std::string virtual_host = "/";
  // PEM files. Without `ca_file`, the operating system's authorities are trusted.
  std::string ca_file;
  std::string certificate_file;
  std::string key_file;
  std::string management_url;  // empty: RabbitMQ's default port on `host`

  // HOST:PORT, with another port if one is given.
  [[nodiscard]] std::string HostAndPort(uint16_t other_port = 0) const;
};

// Reads amqp[s]://USER:PASSWORD@HOST:PORT/VHOST, also as Celery spells it. No error quotes the URL,
// because it may hold a password.
Result<SourceAddress> ParseSourceUrl(std::string_view url);

// An error of the source. It is retryable if its reason is.
Status SourceError(Reason reason, const std::string& what, std::string advice);

// The settings by which a queue drops messages that nobody has read.
inline constexpr const char* kDroppingLimits[] = {"message-ttl", "max-length", "max-length-bytes"};

struct ListedQueue {
  std::string name;
  bool exclusive = false;
  bool auto_delete = false;
  bool stream = false;
  // Unacknowledged ones count too. The figure is some seconds old, and absent without statistics.
  std::optional<uint64_t> messages = std::nullopt;
  // It has a delivery limit, so it may drop a message that returns.
  bool drops_returned = false;
  // The lowest value that its arguments and policies give to each key of kDroppingLimits.
  std::map<std::string, uint64_t> limits = {};
  bool expires = false;
};
// The queues of the address's virtual host, from RabbitMQ's management API. AMQP itself cannot list
// them. `version` is that of MessageSource::RabbitMqVersion.
Result<std::vector<ListedQueue>> ListSourceQueues(const SourceAddress& address, int version);
// It fails if an x-delayed-message exchange of the virtual host reports that it holds messages.
Status CheckNoDelayedMessages(const SourceAddress& address);
// It fails unless the user's tags let it see every virtual host.
Result<std::vector<std::string>> ListSourceVirtualHosts(const SourceAddress& address);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MOVE_SOURCE_ADDRESS_H_
