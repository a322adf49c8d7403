// Any bytes as a leader's FetchReply: if protobuf accepts them too, it finds the same records.
#include <cstdint>
#include <string>

#include "common/base/check.h"
#include "server/consumer/fetched_records.h"
#include "varve/v1/group.pb.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve;  // NOLINT(google-build-using-namespace)
  const std::string bytes(reinterpret_cast<const char*>(data), size);
  server::FetchedRecords fetched;
  const bool read = fetched.ParseFromString(bytes);
  v1::FetchReply expected;
  if (!read || !expected.ParseFromString(bytes)) return 0;
  VARVE_CHECK(std::ssize(fetched.results) == expected.results_size());
  for (int i = 0; const auto& [rest, records] : fetched.results) {
    const v1::FetchResult& result = expected.results(i++);
    VARVE_CHECK(rest.next_offset() == result.next_offset());
    VARVE_CHECK(std::ssize(records) == result.records_size());
    for (int k = 0; const server::SerialisedRecord& record : records) {
      const v1::PlainRecord& sent = result.records(k++);
      v1::ConsumeGroupReply passed;
      VARVE_CHECK(passed.ParseFromString(std::string(record.field)) && passed.records_size() == 1);
      VARVE_CHECK(passed.records(0).SerializeAsString() == sent.SerializeAsString());
      VARVE_CHECK(record.offset == sent.offset());
    }
  }
  return 0;
}
