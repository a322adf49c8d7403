// Any keys and values as the fold of a coordinator: refused by name, or a state to go on from.
// The input is a list of records: u8 and key, u16 (little-endian) and value. The value of
// a record without a key is a GroupCall from another broker, and also a GroupAnswer.
#include <cstdint>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "server/groups/group_call.h"
#include "server/groups/group_core.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_state.h"
#include "server/groups/share_protocol.h"

namespace varve::server {
namespace {

// Whatever it begins with, a member can come and go, and the state can be written and read again.
void GoOn(GroupCore& core, const std::vector<std::string>& calls) {
  const GroupTimes times{MonoTime(1) + kSecond, WallTime(1)};
  auto topics = std::make_shared<TopicTable>();
  topics->revision = Index(UINT64_MAX);
  topics->feature_level = kCursorFeatureLevel;
  topics->topics["t"] = TopicId{{1}};
  topics->partitions[TopicId{{1}}] = 3;
  if (!core.Begin(times.now, topics).ok()) return;
  std::vector<std::string> names;
  for (const auto& [name, group] : core.groups()) names.push_back(name);
  names.emplace_back("new");
  for (const std::string& name : names) {
    MemberHeartbeat beat;
    beat.group = name;
    beat.member = "fuzz";
    beat.session = 77;
    beat.subscription = Subscription{{"t"}, "", Assignor::kSticky, 10 * kSecond, 60 * kSecond};
    if (core.Heartbeat(times, beat).ok()) (void)core.Leave(times.now, name, "fuzz", 77);
    const ClassicJoinRequest join{name,    {},      "c",        "h",
                                  kSecond, kSecond, "consumer", {{"range", ""}}};
    (void)core.JoinClassic(times, join, "new member", 1);
    (void)core.DeleteOffsets(name, {});
    ConsumerHeartbeatRequest share;
    share.group = name == "new" ? "share" : name;
    share.id.member = "fuzz";
    share.topics = {"t"};
    (void)HandleShareHeartbeat(core, times, share);
  }
  for (const std::string& bytes : calls) {
    if (GroupCall call; call.ParseFromString(bytes)) (void)AnswerGroupCall(core, times, call);
    if (GroupAnswer answer; answer.ParseFromString(bytes)) (void)ReadReplyOf(answer, 1);
  }
  core.EndSilent(times.now + 86'400 * kSecond);
  for (const auto& change : core.TakeChanges())
    VARVE_CHECK(DecodeGroupKey(change.key).ok(), "a key that it wrote itself");
}

}  // namespace
}  // namespace varve::server

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace varve;  // NOLINT(google-build-using-namespace)
  ByteReader in(std::string_view(reinterpret_cast<const char*>(data), size));
  server::GroupCore core(1);
  std::vector<std::string> calls;
  while (in.ok() && in.remaining() > 0) {
    const std::string_view key = in.GetBytes(in.Get<uint8_t>());
    const std::string_view value = in.GetBytes(in.Get<uint16_t>());
    if (!in.ok()) break;
    if (key.empty()) {
      calls.emplace_back(value);
      continue;
    }
    if (const absl::Status status = core.Load(key, value); !status.ok()) {
      const Reason reason = ReasonOf(status);
      VARVE_CHECK(reason == Reason::DATA_LOSS || reason == Reason::UNSUPPORTED_FEATURE,
                  MessageOf(status));
      return 0;
    }
  }
  server::GoOn(core, calls);
  return 0;
}
