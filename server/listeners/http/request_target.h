// The parts of an HTTP request's target (RFC 9112, section 3.2).
#ifndef VARVE_SERVER_LISTENERS_HTTP_REQUEST_TARGET_H_
#define VARVE_SERVER_LISTENERS_HTTP_REQUEST_TARGET_H_

#include <map>
#include <string>
#include <string_view>

namespace varve::server {

struct RequestTarget {
  std::string host;  // empty unless the target is a whole URL
  std::string path_and_query;
};
// Drops a fragment, and decodes nothing.
RequestTarget SplitRequestTarget(std::string_view target);

// These two decode %XX. Other percent signs remain.
std::string DecodedPath(std::string_view path_and_query);
// A plus sign stands for a space. The first value of a repeated name counts.
std::map<std::string, std::string> DecodedQuery(std::string_view path_and_query);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_REQUEST_TARGET_H_
