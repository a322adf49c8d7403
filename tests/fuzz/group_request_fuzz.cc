// Any bytes as a request to GroupService: refused by name, or converted. The first byte chooses the
// message.
#include <cstdint>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/listeners/grpc/convert/convert_groups.h"

namespace {

template <class Message>
void Convert(const uint8_t* data, size_t size) {
  Message message;
  if (!message.ParseFromArray(data, static_cast<int>(size))) return;
  const auto request = varve::server::FromProto(message);
  if (request.ok()) return;
  const varve::Reason reason = varve::ReasonOf(request.status());
  VARVE_CHECK(
      reason == varve::Reason::INVALID_REQUEST || reason == varve::Reason::REQUEST_TOO_LARGE,
      varve::MessageOf(request.status()));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace v1 = varve::v1;
  if (size == 0) return 0;
  switch (data[0] % 4) {
    case 0:
      Convert<v1::HeartbeatRequest>(data + 1, size - 1);
      break;
    case 1:
      Convert<v1::CommitOffsetsRequest>(data + 1, size - 1);
      break;
    case 2:
      Convert<v1::FetchOffsetsRequest>(data + 1, size - 1);
      break;
    default:
      Convert<v1::LeaveGroupRequest>(data + 1, size - 1);
  }
  return 0;
}
