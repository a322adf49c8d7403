#include "server/groups/consumer_blobs.h"

#include <algorithm>

#include "common/base/bytes.h"
#include "common/base/limits.h"

namespace varve::server {
namespace {

// -1 at the end of the input, which every caller refuses.
template <class Int>
Int TakeBlobNumber(ByteReader& in) {
  const Int number = in.GetBig<Int>();
  return in.ok() ? number : Int{-1};
}

std::optional<std::string_view> TakeBlobTopic(ByteReader& in) {
  const auto size = TakeBlobNumber<int16_t>(in);
  if (size <= 0 || static_cast<size_t>(size) > limits::kMaxTopicNameBytes) return std::nullopt;
  const std::string_view name = in.GetBytes(static_cast<size_t>(size));
  const auto printable = [](char c) { return c > ' ' && c <= '~'; };
  if (!in.ok() || !std::all_of(name.begin(), name.end(), printable)) return std::nullopt;
  return name;
}

// The number of topics that follows the version; negative if there is none.
int32_t TakeBlobHead(ByteReader& in) {
  return TakeBlobNumber<int16_t>(in) < 0 ? -1 : TakeBlobNumber<int32_t>(in);
}

template <class Int, class From>
void AppendBlobNumber(std::string* out, From value) {
  AppendBig(out, static_cast<Int>(value));
}

void AppendBlobTopic(std::string* out, const std::string& name) {
  AppendBlobNumber<int16_t>(out, name.size());
  out->append(name);
}

std::optional<std::set<std::string>> TakeBlobSubscription(ByteReader& in) {
  int32_t topics = TakeBlobHead(in);
  if (topics < 0) return std::nullopt;
  std::set<std::string> out;
  for (; topics > 0; --topics) {
    const auto name = TakeBlobTopic(in);
    if (!name) return std::nullopt;
    out.emplace(*name);
  }
  return out;
}

std::optional<PartitionsByTopic> TakeBlobPartitions(ByteReader& in, int32_t topics) {
  if (topics < 0) return std::nullopt;
  PartitionsByTopic out;
  for (; topics > 0; --topics) {
    const auto name = TakeBlobTopic(in);
    auto partitions = TakeBlobNumber<int32_t>(in);
    if (!name || partitions < 0) return std::nullopt;
    std::set<uint32_t>& numbers = out[std::string(*name)];
    for (; partitions > 0; --partitions) {
      const auto number = TakeBlobNumber<int32_t>(in);
      if (number < 0) return std::nullopt;
      numbers.insert(static_cast<uint32_t>(number));
    }
  }
  return out;
}

}  // namespace

std::optional<std::set<std::string>> ReadSubscribedTopics(std::string_view subscription) {
  ByteReader in(subscription);
  return TakeBlobSubscription(in);
}

std::optional<PartitionsByTopic> ReadAssignedPartitions(std::string_view assignment) {
  ByteReader in(assignment);
  return TakeBlobPartitions(in, TakeBlobHead(in));
}

std::optional<PartitionsByTopic> ReadOwnedPartitions(std::string_view subscription) {
  ByteReader in(subscription);
  if (!TakeBlobSubscription(in)) return std::nullopt;
  const auto user_data = TakeBlobNumber<int32_t>(in);
  (void)in.GetBytes(static_cast<size_t>(std::max(user_data, 0)));
  // Some clients announce version 1 and leave its field out.
  if (LoadBig<int16_t>(subscription.data()) == 0 || (in.ok() && in.remaining() == 0))
    return PartitionsByTopic{};
  return TakeBlobPartitions(in, TakeBlobNumber<int32_t>(in));
}

bool HasAssignorData(std::string_view assignment) {
  ByteReader in(assignment);
  return TakeBlobPartitions(in, TakeBlobHead(in)) && TakeBlobNumber<int32_t>(in) > 0;
}

std::string WriteSubscribedTopics(const std::set<std::string>& topics) {
  std::string out;
  AppendBlobNumber<int16_t>(&out, 0);
  AppendBlobNumber<int32_t>(&out, topics.size());
  for (const std::string& topic : topics) AppendBlobTopic(&out, topic);
  AppendBlobNumber<int32_t>(&out, 0);
  return out;
}

std::string WriteAssignedPartitions(const PartitionsByTopic& partitions) {
  std::string out;
  AppendBlobNumber<int16_t>(&out, 0);
  AppendBlobNumber<int32_t>(&out, partitions.size());
  for (const auto& [topic, numbers] : partitions) {
    AppendBlobTopic(&out, topic);
    AppendBlobNumber<int32_t>(&out, numbers.size());
    for (const uint32_t number : numbers) AppendBlobNumber<int32_t>(&out, number);
  }
  AppendBlobNumber<int32_t>(&out, 0);
  return out;
}

}  // namespace varve::server
