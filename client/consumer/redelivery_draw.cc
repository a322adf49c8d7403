#include "client/consumer/redelivery_draw.h"

#include "common/base/murmur2.h"

namespace varve::client {
namespace {

// SplitMix64's last step: every bit of the input reaches every bit of the result.
uint64_t Mix(uint64_t x) {
  x += 0x9e3779b97f4a7c15;
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

}  // namespace

bool RedeliveryDraw::Choose(const TopicPartition& partition, int64_t offset) {
  int64_t& drawn = drawn_[partition];
  if (offset < drawn) return false;
  drawn = offset + 1;
  const uint64_t where = uint64_t{Murmur2(partition.topic)} << 32 | partition.partition;
  const uint64_t draw = Mix(Mix(Mix(options_.seed) ^ where) ^ static_cast<uint64_t>(offset));
  return static_cast<double>(draw >> 11) * 0x1p-53 < options_.probability;
}

}  // namespace varve::client
