// The blocking form of PerformQueryAsync.
#ifndef VARVE_CLIENT_CLI_CORE_AWAIT_QUERY_H_
#define VARVE_CLIENT_CLI_CORE_AWAIT_QUERY_H_

#include <future>
#include <memory>
#include <string>

#include "varve/raw_calls.h"

namespace varve::cli {

// Returns the serialised reply.
inline Result<std::string> AwaitQuery(const Client& client, const RawQuery& query) {
  const auto answer = std::make_shared<std::promise<Result<std::string>>>();
  std::future<Result<std::string>> future = answer->get_future();
  PerformQueryAsync(client, query, [answer](const Result<RawReply>& reply) {
    answer->set_value(reply.ok() ? Result<std::string>(reply->bytes) : reply.status());
  });
  return future.get();
}

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_AWAIT_QUERY_H_
