// Any bytes as a consumer's subscription and as its assignment: refused, or read as something that
// can be written and read again.
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "common/base/check.h"
#include "server/groups/consumer_blobs.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve::server;  // NOLINT(google-build-using-namespace)
  const std::string_view blob(reinterpret_cast<const char*>(data), size);
  if (const auto topics = ReadSubscribedTopics(blob))
    VARVE_CHECK(ReadSubscribedTopics(WriteSubscribedTopics(*topics)) == topics);
  if (const auto partitions = ReadAssignedPartitions(blob))
    VARVE_CHECK(ReadAssignedPartitions(WriteAssignedPartitions(*partitions)) == partitions);
  return 0;
}
