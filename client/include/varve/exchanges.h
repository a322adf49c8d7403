// Exchanges and their bindings, the same ones that AMQP clients use. QueueClient sends to them.
#ifndef VARVE_EXCHANGES_H_
#define VARVE_EXCHANGES_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "varve/api.h"
#include "varve/client.h"
#include "varve/queue_types.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

struct ExchangeDescription {
  std::string name;
  // direct, fanout, topic, headers, x-delayed-message or x-consistent-hash
  std::string type = "direct";
  bool durable = true;       // AMQP's flag. Every exchange is stored durably.
  bool auto_delete = false;  // It is deleted with its last binding.
  bool internal = false;     // Only other exchanges may send to it.
  QueueTable arguments = {};
  std::string virtual_host = {};  // only in results
};

struct ExchangeBinding {
  std::string source;       // an exchange
  std::string destination;  // a queue, unless `to_exchange` is set
  std::string routing_key = {};
  QueueTable arguments = {};
  bool to_exchange = false;
  std::string virtual_host = {};  // only in results
};

struct ExchangeFilter {
  std::string prefix = {};
  bool all_virtual_hosts = false;
};

struct BindingFilter {
  std::optional<std::string> source = {};
  std::optional<std::string> destination = {};  // a queue or an exchange
  bool all_virtual_hosts = false;
};

// Thread-safe. A call blocks for at most request_timeout for each request that it makes, and cannot
// be made from a callback. A listing leaves out what the user may not describe.
class VARVE_API ExchangeClient {
 public:
  // The empty name is the virtual host "/".
  explicit ExchangeClient(const Client& client, std::string virtual_host = {});

  // False if an equivalent exchange exists. QUEUE_PRECONDITION_FAILED if its settings differ. With
  // `validate_only` the result is the same, but nothing is created.
  Result<bool> Create(const ExchangeDescription& exchange, bool validate_only = false);
  // In order of virtual host and name, with the default exchange "" and amq.*.
  Result<std::vector<ExchangeDescription>> List(const ExchangeFilter& filter = {});
  Result<ExchangeDescription> Describe(const std::string& exchange);
  // Also deletes its bindings. With `if_unused`, EXCHANGE_IN_USE if it is the source of one.
  Status Delete(const std::string& exchange, bool if_unused = false);

  // Succeeds if the binding exists.
  Status Bind(const ExchangeBinding& binding);
  // UNKNOWN_BINDING unless a binding has exactly this routing key and these arguments.
  Status Unbind(const ExchangeBinding& binding);
  // In order of virtual host, source, destination and routing key.
  Result<std::vector<ExchangeBinding>> ListBindings(const BindingFilter& filter = {});

 private:
  std::shared_ptr<client::ClientCore> core_;
  std::string virtual_host_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_EXCHANGES_H_
