#include "tests/sim/cluster/options.h"

#include <algorithm>

#include "common/env/random.h"

namespace varve::clustersim {
namespace {

template <class T>
T OneOf(Random& random, std::initializer_list<T> choices) {
  return choices.begin()[random.Below(choices.size())];
}

storage::DataDirectoryOptions DrawDirectory(Random& random) {
  storage::DataDirectoryOptions out;
  out.journal.file_bytes = OneOf<uint64_t>(random, {128 << 10, 512 << 10, 4 << 20});
  out.journal.max_live_files = OneOf<uint32_t>(random, {3, 4, 8});
  out.journal.seal_after = OneOf<Nanos>(random, {kMillisecond, 20 * kMillisecond});
  out.dirty_budget_bytes = OneOf<size_t>(random, {64 << 10, 256 << 10, 8 << 20});
  out.cache_bytes = OneOf<size_t>(random, {0, 32 << 10, 1 << 20});
  out.max_open_files = OneOf<uint32_t>(random, {8, 64});
  out.sync_interval = OneOf<Nanos>(random, {100 * kMillisecond, kSecond, 5 * kSecond});
  out.trash_delay = OneOf<Nanos>(random, {100 * kMillisecond, 10 * kSecond});
  out.stall_after = OneOf<Nanos>(random, {300 * kMillisecond, 3 * kSecond});
  out.reserve_bytes = 2 << 20;
  return out;
}

}  // namespace

ClusterOptions DrawOptions(uint64_t seed) {
  const auto random = SeededRandom(seed * 2 + 1);
  ClusterOptions out;
  out.seed = seed;
  out.brokers = OneOf<uint32_t>(*random, {3, 3, 4, 4, 5});
  out.topics = 1 + static_cast<uint32_t>(random->Below(3));
  out.partitions = 1 + static_cast<uint32_t>(random->Below(4));
  out.replicas = 3;
  out.segment_bytes = OneOf<uint64_t>(*random, {64 << 10, 128 << 10, 1 << 20});
  out.storm = OneOf<Nanos>(*random, {10 * kSecond, 20 * kSecond, 30 * kSecond});
  out.fault_gap = OneOf<Nanos>(*random, {300 * kMillisecond, kSecond, 3 * kSecond});
  // Each seed prefers some kinds and leaves others out, so that they meet in other mixtures.
  for (size_t kind = 0; kind <= static_cast<size_t>(FaultKind::kWipe); ++kind)
    out.weights[kind] = OneOf<uint32_t>(*random, {0, 1, 1, 4});
  out.weights[static_cast<size_t>(FaultKind::kProcessCrash)] += 1;
  // In a ring of three everybody hears everybody.
  if (out.brokers < 4) out.weights[static_cast<size_t>(FaultKind::kRing)] = 0;
  out.writers = 1 + static_cast<uint32_t>(random->Below(4));
  out.readers = 1 + static_cast<uint32_t>(random->Below(2));
  out.think = OneOf<Nanos>(*random, {20 * kMillisecond, 60 * kMillisecond});
  out.max_batch_records = OneOf<uint32_t>(*random, {1, 4, 16});
  out.max_value_bytes = OneOf<uint32_t>(*random, {20, 200, 2000});
  out.topic_change_one_in = OneOf<uint32_t>(*random, {0, 100, 400});
  out.trim_one_in = OneOf<uint32_t>(*random, {0, 0, 10, 60, 300});
  out.move_one_in = OneOf<uint32_t>(*random, {0, 8, 30, 100, 400});
  out.node.shards = 1 + static_cast<uint32_t>(random->Below(4));
  out.node.directory = DrawDirectory(*random);
  if (seed % 3 != 0) out.node.directory.reference_bytes = seed % 3 == 1 ? 1 : 1000;
  // In most seeds, the cores are full for three seconds in four.
  if (seed % 7 != 0)
    out.node.cores_are_full = [](MonoTime now) { return now.value() / kSecond % 4 != 0; };
  if (seed % 5 < 3) {  // as with a long history
    out.node.directory.most_segments_read_at_start = 0;
    out.node.directory.index_cache_bytes = 0;
  }
  out.compacts = seed % 4 == 0;
  out.fills_disks = seed % 4 == 1;
  out.idempotent_writers = OneOf<uint32_t>(*random, {0, 1, 1, 3});
  return out;
}

ClusterOptions TransactionOptions(uint64_t seed) {
  ClusterOptions out = DrawOptions(seed);
  out.topics = out.writers = out.readers = 1;
  out.idempotent_writers = 0;
  out.topic_change_one_in = 0;
  out.think = 20 * kMillisecond;
  out.transactional_writers = 4;
  out.node.last_transaction_epoch = 20;  // then they need other producer ids
  out.late_one_in = 2;
  return out;
}

ClusterOptions DamageOptions(uint64_t seed) {
  ClusterOptions out = seed % 2 == 0 ? GroupOptions(seed) : DrawOptions(seed);
  out.weights[static_cast<size_t>(FaultKind::kDamage)] = 10;
  out.weights[static_cast<size_t>(FaultKind::kDiskError)] = 5;
  out.weights[static_cast<size_t>(FaultKind::kWipe)] = 0;
  for (const FaultKind kind :
       {FaultKind::kReadErrors, FaultKind::kBadSector, FaultKind::kHangingReads})
    out.weights[static_cast<size_t>(kind)] = 4;
  out.node.scrub_period = 2 * kSecond;
  return out;
}

ClusterOptions GroupOptions(uint64_t seed) {
  ClusterOptions out = DrawOptions(seed);
  out.readers = 0;
  out.topic_change_one_in = out.trim_one_in = 0;
  out.think = 20 * kMillisecond;
  out.group_members = 4;
  return out;
}

ClusterOptions ClassicGroupOptions(uint64_t seed) {
  ClusterOptions out = GroupOptions(seed);
  out.classic_group = true;
  return out;
}

ClusterOptions ConditionalOptions(uint64_t seed) {
  ClusterOptions out = DrawOptions(seed);
  out.topics = out.partitions = 1;
  out.idempotent_writers = out.topic_change_one_in = 0;
  out.writers = static_cast<uint32_t>(seed % 2);
  out.competing_writers = 5;
  return out;
}

ClusterOptions KeyConditionOptions(uint64_t seed) {
  ClusterOptions out = ConditionalOptions(seed);
  out.key_conditions = true;
  out.writers = seed % 4 == 0 ? 1 : 0;
  out.node.client_limits.max_recent_keys_per_partition = 4 + seed % 3 * 10;
  return out;
}

ClusterOptions KeyIndexOptions(uint64_t seed) {
  ClusterOptions out = DrawOptions(seed);
  out.topics = out.partitions = out.writers = 1;
  out.readers = out.idempotent_writers = out.topic_change_one_in = 0;
  out.key_index = true;
  return out;
}

ClusterOptions ShareGroupOptions(uint64_t seed) {
  ClusterOptions out = GroupOptions(seed);
  out.share_group = true;
  out.think = 60 * kMillisecond;
  return out;
}

ClusterOptions QueueOptions(uint64_t seed) {
  ClusterOptions out = DrawOptions(seed);
  out.topics = out.partitions = out.writers = 1;
  out.readers = out.idempotent_writers = out.topic_change_one_in = 0;
  out.think = 50 * kMillisecond;
  out.queues = true;
  out.fault_stretch = seed % 2 == 0 ? 1 : 3;
  out.fills_disks = false;
  return out;
}

ClusterOptions RebalanceOptions(uint64_t seed) {
  ClusterOptions out = seed % 3 == 0 ? GroupOptions(seed) : DrawOptions(seed);
  out.brokers = std::max(out.brokers, 4u);
  out.storm = 30 * kSecond;
  out.fault_stretch = 3;
  out.node.rebalance = {.dead_after = kSecond, .moves_per_broker = 1 + seed % 4};
  out.node.racks = seed % 2 == 0 ? 0 : 3;
  return out;
}

ClusterOptions LastingOptions(uint64_t seed) {
  ClusterOptions out;
  out.seed = seed;
  out.brokers = seed % 3 == 0 ? 4 : 3;
  out.topics = out.readers = 1;
  out.partitions = 3;
  out.storm = 6 * kSecond;
  out.fault_gap = 0;
  out.think = 150 * kMillisecond;
  out.request_timeout = 15 * kSecond;  // a request may need several slow commits
  out.writers = 2;
  out.transactional_writers = 3;
  out.queues = out.lasting_fault = true;
  return out;
}

ClusterOptions OperatorOptions(uint64_t seed) {
  const auto random = SeededRandom(seed ^ 0x09e7a702);
  ClusterOptions out;
  out.seed = seed;
  out.brokers = OneOf<uint32_t>(*random, {1, 1, 2, 3, 3, 3, 3, 4, 4, 4, 5, 5, 6, 7});
  // Consecutive seeds begin with every kind of step in turn.
  out.steps = {static_cast<OperatorStep>(seed % kOperatorSteps),
               static_cast<OperatorStep>(random->Below(kOperatorSteps))};
  out.fault_gap = 0;
  out.topics = out.writers = out.readers = 1;
  out.partitions = 3;
  out.replicas = 0;
  out.think = 150 * kMillisecond;
  out.max_batch_records = 2;
  // Each internal topic has 16 partitions, which cost more than all others.
  const bool topics_stay = std::ranges::count(out.steps, OperatorStep::kChangeTopics) == 0;
  out.group_members = topics_stay && random->OneIn(5) ? 1 : 0;
  out.queues = random->OneIn(5);
  out.node.shards = 1;
  out.node.rebalance = {.dead_after = 5 * kSecond};
  if (random->OneIn(3))
    out.node.rack_letters = OneOf<const char*>(*random, {"abcaa", "abacaab", "aabcb", "abcdaaa"});
  storage::DataDirectoryOptions& directory = out.node.directory;
  directory.journal.file_bytes = 128 << 10;
  directory.journal.max_live_files = 3;
  directory.dirty_budget_bytes = 128 << 10;
  directory.reserve_bytes = 512 << 10;
  directory.trash_delay = 100 * kMillisecond;
  return out;
}

ClusterOptions SpeedOptions(uint64_t seed) {
  ClusterOptions out;
  out.seed = seed;
  out.topics = 2;
  out.partitions = 4;
  out.storm = 60 * kSecond;
  out.fault_gap = 0;
  out.writers = 4;
  out.readers = 1;
  out.think = 50 * kMillisecond;
  return out;
}

}  // namespace varve::clustersim
