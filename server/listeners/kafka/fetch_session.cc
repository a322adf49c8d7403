#include "server/listeners/kafka/fetch_session.h"

#include <utility>

#include "common/base/limits.h"

namespace varve::server::kafka {
namespace {

// With its rows in the expanded request and in the response.
constexpr size_t kBytesPerSessionMember = 512;

int32_t NextPositive(int32_t number) { return number == INT32_MAX ? 1 : number + 1; }

}  // namespace

ErrorCode FetchSession::Expand(const Call& call, wire::FetchRequest* request) {
  const bool topic_ids = call.version() >= 13;
  const bool full = request->session_epoch == 0 || request->session_epoch == -1;
  if (full) {
    Close();
    if (request->session_epoch == -1 || request->topics.empty()) return ErrorCode::NONE;
    id_ = last_id_ = NextPositive(last_id_);
    uses_topic_ids_ = topic_ids;
    request->forgotten_topics_data.clear();
  } else {
    if (id_ == 0 || request->session_id != id_) return ErrorCode::FETCH_SESSION_ID_NOT_FOUND;
    if (request->session_epoch != NextPositive(epoch_))
      return ErrorCode::INVALID_FETCH_SESSION_EPOCH;
    if (topic_ids != uses_topic_ids_) return ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR;
  }
  epoch_ = request->session_epoch;
  if (!Update(call, *request)) {
    Close();
    return full ? ErrorCode::NONE : ErrorCode::FETCH_SESSION_ID_NOT_FOUND;
  }
  if (members_.empty()) Close();
  auto& topics = request->topics;
  topics.clear();
  for (const Member& member : members_) {
    const auto& [partition, id, name] = *member.key;
    if (topics.empty() || topics.back().topic_id != id || topics.back().topic != name)
      topics.push_back({name, id, {}});
    topics.back().partitions.push_back(member.asked);
  }
  return ErrorCode::NONE;
}

bool FetchSession::Update(const Call& call, const wire::FetchRequest& request) {
  const size_t before = bytes_;
  for (const auto& topic : request.topics) {
    if (topic.topic.size() > limits::kMaxTopicNameBytes) return false;
    for (const auto& asked : topic.partitions) {
      const auto [at, added] = index_.try_emplace({asked.partition, topic.topic_id, topic.topic});
      if (index_.size() > kMaxPartitions) return false;
      if (added) {
        at->second = members_.insert(members_.end(), Member{&at->first, {}});
        bytes_ += kBytesPerSessionMember + topic.topic.size();
      }
      at->second->asked = asked;
    }
  }
  for (const auto& topic : request.forgotten_topics_data) {
    Key key{0, topic.topic_id, topic.topic};
    for (const int32_t partition : topic.partitions) {
      std::get<int32_t>(key) = partition;
      const auto forgotten = index_.extract(key);
      if (forgotten.empty()) continue;
      members_.erase(forgotten.mapped());
      bytes_ -= kBytesPerSessionMember + topic.topic.size();
    }
  }
  if (bytes_ == before) return true;
  memory_ = MemoryPermit();
  // Clients can do without a session, so sessions leave half of the share to what they cannot.
  Gate& gate = call.services().gate;
  if (gate.memory_used(MemoryUse::kStreams) + bytes_ > gate.memory_limit(MemoryUse::kStreams) / 2)
    return false;
  memory_ = gate.Charge(call.Context().client, MemoryUse::kStreams, bytes_);
  return true;
}

void FetchSession::Close() {
  id_ = 0;
  members_.clear();
  index_.clear();
  bytes_ = 0;
  memory_ = MemoryPermit();
}

bool FetchSession::Tell(const wire::FetchResponse::PartitionData& data, Member* member) {
  const bool notable = data.error_code != ErrorCode::NONE || !data.records.chunks.empty() ||
                       data.preferred_read_replica != -1 || data.diverging_epoch.epoch != -1;
  if (!notable && data.high_watermark == -1) return false;  // It has not had its turn.
  const std::array bounds{data.high_watermark, data.last_stable_offset, data.log_start_offset};
  return std::exchange(member->told, bounds) != bounds || notable;
}

// A partition that has returned records moves to the end, so that none starves.
void FetchSession::Reduce(wire::FetchResponse* response) {
  if (id_ == 0 || response->error_code != ErrorCode::NONE) return;
  response->session_id = id_;
  std::list<Member> served;
  auto next = members_.begin();
  for (auto& topic : response->responses) {
    for (auto& data : std::exchange(topic.partitions, {})) {
      const auto member = next++;
      if (!data.records.chunks.empty()) served.splice(served.end(), members_, member);
      if (Tell(data, &*member) || epoch_ == 0) topic.partitions.push_back(std::move(data));
    }
  }
  members_.splice(members_.end(), served);
  std::erase_if(response->responses, [](const auto& topic) { return topic.partitions.empty(); });
}

}  // namespace varve::server::kafka
