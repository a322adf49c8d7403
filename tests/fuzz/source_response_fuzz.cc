// Any bytes as the response of a mirror's source. The first byte chooses the call, and the second
// the highest version that the source offers.
#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string>

#include "common/base/check.h"
#include "common/base/crc32c.h"
#include "common/base/text.h"
#include "common/record/record_batch_layout.h"
#include "server/kafka_protocol/wire/describe_acls.h"
#include "server/kafka_protocol/wire/describe_configs.h"
#include "server/kafka_protocol/wire/list_groups.h"
#include "server/kafka_protocol/wire/offset_fetch.h"
#include "server/mirror/source_client.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server::mirror {
namespace {

template <class Int>
std::string Big(Int value) {
  std::string out(sizeof value, '\0');
  StoreBig(out.data(), value);
  return out;
}

std::string Framed(int32_t correlation_id, const std::string& body) {
  return Big(static_cast<int32_t>(body.size() + 4)) + Big(correlation_id) + body;
}

class ScriptedConnection final : public OutboundConnection, private Stream {
 public:
  explicit ScriptedConnection(std::string bytes) : bytes_(std::move(bytes)) {}
  Stream& stream() override { return *this; }

 private:
  const StreamPeer& peer() const override { return peer_; }
  void Read(std::span<char> space, Done done) override {
    const size_t count = std::min(space.size(), bytes_.size());
    std::memcpy(space.data(), bytes_.data(), count);
    bytes_.erase(0, count);
    done(count);
  }
  void Write(std::span<const std::string_view> pieces, Done done) override {
    done(pieces.front().size());
  }
  void GuardWrites(absl::AnyInvocable<bool()>) override {}
  bool HasUnsentBytes() override { return false; }
  void DropUnsent() override {}
  void Close(std::string_view) override {}
  bool HungUp() override { return false; }

  const StreamPeer peer_;
  std::string bytes_;
};

struct ScriptedConnector final : Connector {
  std::shared_ptr<Executor> executor() override { return home; }
  std::unique_ptr<OutboundConnection> Connect(
      const HostPort&, const std::optional<ClientTls>&,
      absl::AnyInvocable<void(absl::Status)> done) override {
    done(absl::OkStatus());
    return std::make_unique<ScriptedConnection>(script);
  }

  std::shared_ptr<Executor> home;
  std::string script;
};

// Whatever is accepted must be readable, and contiguous from the former end.
void CheckCopy(const SourceRecords& records, const CopyPosition& from) {
  const CopyStep step = CopyBatches(records, from);
  Offset end = from.end;
  for (const CopiedBatch& copied : step.batches) {
    const auto batch = RecordBatchView::Parse(copied.frame.payload_view());
    VARVE_CHECK(batch.ok() && batch->crc_ok() && !batch->is_control() &&
                !batch->is_transactional());
    VARVE_CHECK(batch->base_offset() == end && batch->last_offset() + 1 == end + copied.width);
    end = end + copied.width;
  }
  VARVE_CHECK(end == step.next.end && step.next.fetch <= end && step.next.fetch >= from.fetch);
}

// A fuzzer cannot find CRCs, so each batch gets the right one.
void CheckBatches(std::string bytes, int64_t end) {
  for (size_t at = 0; at + kBatchHeaderBytes <= bytes.size();) {
    const size_t size =
        kBatchPrefixBytes + LoadBig<uint32_t>(bytes.data() + at + batch_layout::kLengthAt);
    if (size < kBatchHeaderBytes || size > bytes.size() - at) break;
    StoreBig(bytes.data() + at + batch_layout::kCrcAt,
             Crc32c(std::string_view(bytes).substr(at, size).substr(kBatchCrcCoversFrom)));
    at += size;
  }
  const SourceRecords records{SharedBytes::Take(std::move(bytes)), {{1, 7}}, Offset(INT64_MAX)};
  CheckCopy(records, {Offset(end), Offset(end)});
  CheckCopy(records, {Offset(0), Offset(end + 1), RecordDigest{}, end % 2 == 0});
}

template <class Request>
Job AskOnce(SourceClient& client, int16_t min_version) {
  const std::string address = "a:1";
  const Request request;
  const auto response =
      co_await client.Ask(address, request, min_version, Request::kApi.max_version);
  VARVE_CHECK(IsUtf8(MessageOf(response.status())));
}

Job Converse(SourceClient& client, uint8_t call) {
  const std::vector<SourceRoute> routes = {{{"t", 0}, {}, "a:1"}};
  if (call == 0) {
    const std::optional<std::vector<std::string>> all;
    const absl::StatusOr<SourceMetadata> metadata = co_await client.Metadata(all);
    VARVE_CHECK(!metadata.ok() || IsUtf8(metadata->cluster_id));
  } else if (call == 1) {
    const std::vector<FetchFrom> asked = {{routes.front(), Offset(0)}};
    const absl::StatusOr<FetchedPartitions> fetched = co_await client.Fetch(asked, 1000, 0);
    for (const auto& [name, partition] : fetched.value_or(FetchedPartitions()))
      CheckCopy(partition.records, {});
  } else {
    const SourceOffsets offsets = co_await client.ListOffsets(routes, SourceClient::Bound::kStart);
    VARVE_CHECK(!offsets.status.ok() || offsets.offsets.contains(routes.front().name));
  }
}

Job Begin(SourceClient& client, uint8_t call) {
  if (call == 3) return AskOnce<kafka::wire::DescribeConfigsRequest>(client, 1);
  if (call == 4) return AskOnce<kafka::wire::DescribeAclsRequest>(client, 1);
  if (call == 5) return AskOnce<kafka::wire::ListGroupsRequest>(client, 0);
  if (call == 6) return AskOnce<kafka::wire::OffsetFetchRequest>(client, 2);
  return Converse(client, call);
}

void RunCall(uint8_t call, int16_t version, const std::string& body) {
  constexpr uint8_t kWholeConversation = 7;
  SimScheduler scheduler(1);
  Gate gate(scheduler.clock());
  ScriptedConnector connector;
  connector.home = scheduler.NewExecutor("mirror");
  std::string versions = Big(int16_t{0}) + Big(int32_t{40});
  for (int16_t key = 0; key < 40; ++key) versions += Big(key) + Big(int16_t{0}) + Big(version);
  connector.script = call == kWholeConversation ? body : Framed(1, versions) + Framed(2, body);
  const auto login = [](const std::string&) {
    return SourceLogin{{"a:1"}, {}, "SCRAM-SHA-256", "ann", "secret"};
  };
  const SourceParts parts{
      {connector.home, scheduler.clock()}, connector, *connector.home, login, gate,
      std::make_shared<ClientShare>()};
  SourceClient client(parts, {"a:1"}, call == kWholeConversation ? "login" : "");
  const Job job = Begin(client, call);
  scheduler.RunUntilIdle();
  VARVE_CHECK(!job.running() && gate.memory_used() == 0);
}

}  // namespace
}  // namespace varve::server::mirror

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace mirror = varve::server::mirror;
  if (size < 2) return 0;
  const auto call = static_cast<uint8_t>(data[0] % 10);
  const std::string body(reinterpret_cast<const char*>(data) + 2, size - 2);
  if (call == 8) {
    mirror::CheckBatches(body, data[1]);
  } else if (call == 9) {
    const mirror::SourceLogin login{{}, {}, "SCRAM-SHA-512", "ann", "secret"};
    mirror::SaslClient(login, "n").Next(body).IgnoreError();
  } else {
    mirror::RunCall(call, data[1] % 16, body);
  }
  return 0;
}
