// Well-formed requests with senseless values, for every API and version that the broker serves.
#include <gtest/gtest.h>

#include <cstdint>
#include <initializer_list>
#include <memory>
#include <string>

#include "common/env/random.h"
#include "server/api/topology.h"
#include "server/kafka_protocol/wire/all.h"
#include "tests/support/server/kafka_connection.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server::kafka {
namespace {

// Fills a message with values that are often valid and often at a limit.
class OddValues final : public FieldVisitor {
 public:
  OddValues(const ApiInfo& api, int16_t version, Random& random, TopicId topic)
      : FieldVisitor(api, version), random_(random), topic_(topic) {}

  int64_t Integer(int64_t /*value*/, size_t bytes) override {
    const int64_t most = INT64_MAX >> (64 - 8 * bytes);
    return Pick<int64_t>({0, 0, 0, 1, 1, -1, -1, 2, -2, 30000, most, -most - 1});
  }
  void Uuid(TopicId& id) override { id = Pick({topic_, topic_, TopicId{}, TopicId{{7}}}); }
  bool String(std::string& text, bool /*present*/, bool nullable) override {
    text = Pick<std::string>({"t", "t", "t", "t", "", "consumer", "@groups", "retention.ms", "1",
                              "\xff\n(", std::string(300, 'x')});
    return !nullable || random_.Next() % 2 == 0;
  }
  void Bytes(std::string& bytes) override { bytes = Pick<std::string>({"", "\x01\x02\x03"}); }
  void RecordSet(Records& records) override {
    records.chunks = {SharedBytes::Take(std::string(Pick<size_t>({0, 20, 100}), '\x02'))};
  }
  int64_t Length(int64_t /*length*/, bool nullable, size_t /*element_bytes*/) override {
    return Pick<int64_t>({1, 1, 1, 2, 0, nullable ? -1 : 1});
  }
  void EndStruct(std::span<const TaggedField> fields,
                 absl::FunctionRef<void(uint32_t tag)> visit) override {
    for (const TaggedField& field : fields)
      if (field.in_version && random_.Next() % 2 == 0) visit(field.tag);
  }

 private:
  template <class T>
  T Pick(std::initializer_list<T> values) {
    return values.begin()[random_.Next() % values.size()];
  }
  Random& random_;
  const TopicId topic_;
};

// Each request must be answered in its own version, close its connection with a reason, or wait
// for others. The broker must survive.
template <class Request>
void SendOddRequests() {
  const auto row = AllApis().rows().find(Request::kApi.key);
  if (row == AllApis().rows().end()) return;
  SimBroker sim(1);
  sim.CreateTopic("t", 2);
  sim.Append("t", 0, "value");
  const Services services = sim.broker().services();
  const TopicId topic = services.topology.FindTopic("t")->id;
  const std::unique_ptr<Random> random = SeededRandom(1);
  const int versions = row->second.max_version - row->second.min_version + 1;
  for (int i = 0; i < 60; ++i) {
    const auto version = static_cast<int16_t>(row->second.min_version + i % versions);
    SCOPED_TRACE(StrCat(Request::kApi.name, " version ", version, ", request ", i));
    Request request;
    OddValues values(Request::kApi, version, *random, topic);
    Visit(values, request);
    KafkaConnection kafka(sim.scheduler, services);
    const auto ticket = kafka.Send(version, std::move(request));
    sim.scheduler.RunUntil([&] { return kafka.Answered(ticket) || kafka.closed(); }, kSecond);
    if (kafka.Answered(ticket)) kafka.Await(ticket);
    EXPECT_NE(ReasonOf(kafka.AwaitClosed(0)), Reason::INTERNAL);
  }
  sim.CreateTopic("afterwards", 1);
  sim.Append("afterwards", 0, "value");
}

#define VARVE_ODD_REQUESTS_TEST(Request) \
  TEST(KafkaOddValues, Request) { SendOddRequests<wire::Request>(); }
VARVE_KAFKA_REQUESTS(VARVE_ODD_REQUESTS_TEST)
#undef VARVE_ODD_REQUESTS_TEST

}  // namespace
}  // namespace varve::server::kafka
