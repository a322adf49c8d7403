#include "server/listeners/grpc/raw_service.h"

#include "server/listeners/grpc/convert/status_codec.h"
#include "server/net/web_page.h"

namespace varve::server {

// A gRPC-Web proxy passes the browser's headers on, and has its own rules about origins. Its
// clients add one of two headers, which a page cannot send directly: they need a preflight request,
// and gRPC grants none.
grpc::Status RawService::CheckNotFromPage(const grpc::CallbackServerContext& call) {
  const auto header = [&metadata = call.client_metadata()](const char* name) {
    const auto at = metadata.find(name);
    return at == metadata.end() ? std::string_view()
                                : std::string_view(at->second.data(), at->second.size());
  };
  if (!IsCausedByWebPage(header("origin"), header("sec-fetch-site")) ||
      !header("x-grpc-web").empty() || !header("x-user-agent").empty())
    return grpc::Status::OK;
  return ToGrpcStatus(WebPageError());
}

}  // namespace varve::server
