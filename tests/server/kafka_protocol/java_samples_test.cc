// The seeds of kafka_request_fuzz were written by the message classes of kafka-clients 4.3.1, with
// random field values. Each API has a file with a request of every version. The file "responses"
// has a response of every API and version, each behind a request header that names them.
#include <gtest/gtest.h>

#include <fstream>
#include <iterator>
#include <string>

#include "server/kafka_protocol/wire/all.h"
#include "tests/support/server/kafka_connection.h"
#include "tests/support/source_path.h"

namespace varve::server::kafka {
namespace {

template <class Message>
void ExpectSameBytesAsJava(std::string_view file_name) {
  const ApiInfo& api = Message::kApi;
  std::ifstream file(StrCat(SourcePath("tests/fuzz/corpus/kafka_request_fuzz/"), file_name),
                     std::ios::binary);
  const SharedBytes all = SharedBytes::Take({std::istreambuf_iterator<char>(file), {}});
  int last_version = -1;
  for (size_t at = 0; at < all.size();) {
    const SharedBytes frame = all.Slice(at + 4, LoadBig<uint32_t>(all.view().data() + at));
    at += 4 + frame.size();
    const RequestHeader header = DecodeRequestHeader(frame.view()).value();
    if (header.api_key != api.key) continue;
    SCOPED_TRACE(StrCat(api.name, " version ", header.version, " in ", file_name));
    const SharedBytes body = frame.Slice(header.bytes, frame.size() - header.bytes);
    Message message;
    Decoder decoder(api, header.version, body);
    decoder.EndStruct();
    Visit(decoder, message);
    ASSERT_TRUE(decoder.status().ok()) << decoder.status();
    Encoder encoder(api, header.version);
    encoder.EndStruct();
    Visit(encoder, message);
    EXPECT_EQ(JoinPieces(std::move(encoder).Finish()).substr(4), body.view());
    last_version = header.version;
  }
  EXPECT_EQ(last_version, api.max_version) << api.name;
}

TEST(KafkaJavaSamples, EveryMessageIsReadAndWrittenByteForByte) {
#define VARVE_COMPARE_WITH_JAVA(Request)                          \
  ExpectSameBytesAsJava<wire::Request>(wire::Request::kApi.name); \
  ExpectSameBytesAsJava<wire::Request::Response>("responses");
  VARVE_KAFKA_REQUESTS(VARVE_COMPARE_WITH_JAVA)
#undef VARVE_COMPARE_WITH_JAVA
}

}  // namespace
}  // namespace varve::server::kafka
