// ClusterCalls: the unary methods of varve.v1, for code that runs in the broker and in the command
// line.
#ifndef VARVE_COMMON_DEFINITIONS_CLUSTER_CALLS_H_
#define VARVE_COMMON_DEFINITIONS_CLUSTER_CALLS_H_

#include <google/protobuf/message.h>

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/error.h"

namespace varve::definitions {

// The most requests of one CallAll.
inline constexpr size_t kCallsAtOnce = 32;

// The method that takes such a request, as in "varve.v1.QueueService/CreateQueue".
std::string MethodOf(const google::protobuf::Message& request);

// Calls block, and have the rights of one user. Not thread-safe.
class ClusterCalls {
 public:
  using Answer = absl::StatusOr<std::string>;

  virtual ~ClusterCalls() = default;
  // Sends the serialised requests at once, and returns an answer for each.
  virtual std::vector<Answer> CallAll(const std::string& method,
                                      std::span<const std::string> requests) = 0;

  template <class Reply>
  absl::StatusOr<Reply> Call(const google::protobuf::Message& request) {
    return Parse<Reply>(CallOne(request));
  }
  // Call for a reply that says nothing of interest.
  absl::Status Perform(const google::protobuf::Message& request) {
    return CallOne(request).status();
  }

  template <class Reply>
  static absl::StatusOr<Reply> Parse(const Answer& answer) {
    if (!answer.ok()) return answer.status();
    Reply reply;
    if (reply.ParseFromString(*answer)) return reply;
    return MakeError(Reason::INTERNAL, "a broker's reply cannot be parsed");
  }

 private:
  Answer CallOne(const google::protobuf::Message& request);
};

// Reads one page of a listing, and advances `request`. Returns whether there are more.
template <class Reply, class Request, class Visit>
absl::StatusOr<bool> VisitPage(ClusterCalls& calls, Request& request, const Visit& visit) {
  VARVE_ASSIGN_OR_RETURN(const Reply page, calls.Call<Reply>(request));
  visit(page);
  request.set_page_token(page.next_page_token());
  return !page.next_page_token().empty();
}

template <class Reply, class Request, class Visit>
absl::Status VisitAllPages(ClusterCalls& calls, Request request, const Visit& visit) {
  for (bool more = true; more;) {
    VARVE_ASSIGN_OR_RETURN(more, VisitPage<Reply>(calls, request, visit));
  }
  return absl::OkStatus();
}

// A request for a listing of one virtual host, or of all if `virtual_host` is empty.
template <class Request>
Request ListingOf(const std::string& virtual_host) {
  Request request;
  request.set_virtual_host(virtual_host);
  request.set_all_virtual_hosts(virtual_host.empty());
  return request;
}

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_CLUSTER_CALLS_H_
