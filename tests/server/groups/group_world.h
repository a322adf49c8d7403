// GroupWorld: random members, topics, silence and coordinators around a group, and who judges it.
// Violations are GoogleTest failures.
#ifndef VARVE_TESTS_SERVER_GROUPS_GROUP_WORLD_H_
#define VARVE_TESTS_SERVER_GROUPS_GROUP_WORLD_H_

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/env/random.h"
#include "server/groups/group_state.h"
#include "tests/server/groups/group_host.h"

namespace varve::server {

inline constexpr uint8_t kTopics = 3;

// What members do with partitions, seen from outside: nobody reads what another one was not yet
// silent about, and committed offsets are those of whoever has the partition.
class GroupJudge {
 public:
  explicit GroupJudge(GroupHost& host) : host_(host) {}

  void Look() {
    const Group* group = host_.core->Find("g");
    if (group == nullptr) return;
    EXPECT_GE(group->epoch, epoch_);
    epoch_ = group->epoch;
    std::map<TopicPartition, std::string> holders, targets;
    for (const auto& [name, member] : group->members) {
      EXPECT_LE(member.epoch, group->epoch);
      for (const auto& [partition, holding] : member.held) {
        EXPECT_TRUE(holders.emplace(partition, name).second) << "two members hold a partition";
        EXPECT_LE(holding.since, member.epoch);
        // An epoch names one holding of a partition for ever.
        const auto [known, added] =
            given_.emplace(std::pair(partition, holding.since), std::pair(name, member.session));
        EXPECT_EQ(known->second, std::pair(name, member.session));
      }
      for (const TopicPartition& partition : member.target)
        EXPECT_TRUE(targets.emplace(partition, name).second) << "two members are to have it";
    }
    EXPECT_EQ(holders, group->holders);
    for (const auto& [partition, name] : targets)
      EXPECT_TRUE(holders.contains(partition)) << "nobody has it, though it is meant for " << name;
    ExpectNothingForgotten(*group, targets);
    ExpectFoldIsTheState(*group);
  }

 private:
  void ExpectNothingForgotten(const Group& group,
                              const std::map<TopicPartition, std::string>& targets) {
    size_t wanted = 0;
    for (const auto& [name, topic] : host_.table->topics)
      for (const auto& [member, known] : group.members)
        if (known.subscription.topics.contains(name)) {
          wanted += host_.table->partitions.at(topic);
          break;
        }
    EXPECT_EQ(targets.size(), wanted);
  }
  // What is durable is all that another coordinator needs.
  void ExpectFoldIsTheState(const Group& group) {
    GroupCore other(3);
    for (const auto& [key, value] : host_.fold) ASSERT_TRUE(other.Load(key, value).ok());
    ASSERT_TRUE(other.Begin(host_.times.now, host_.table).ok());
    EXPECT_TRUE(other.TakeChanges().empty()) << "it would decide something else";
    const Group* same = other.Find("g");
    ASSERT_NE(same, nullptr);
    EXPECT_EQ(same->epoch, group.epoch);
    EXPECT_EQ(same->offsets, group.offsets);
    EXPECT_EQ(same->pending, group.pending);
    ASSERT_EQ(same->members.size(), group.members.size());
    for (const auto& [name, member] : group.members) {
      const GroupMember& twin = same->members.at(name);
      EXPECT_EQ(twin.session, member.session);
      EXPECT_EQ(twin.epoch, member.epoch);
      EXPECT_EQ(twin.held, member.held);
      EXPECT_EQ(twin.target, member.target);
      EXPECT_EQ(twin.subscription, member.subscription);
    }
  }

  GroupHost& host_;
  GroupEpoch epoch_;
  std::map<std::pair<TopicPartition, GroupEpoch>, std::pair<std::string, uint64_t>> given_;
};

class GroupWorld {
 public:
  explicit GroupWorld(uint64_t seed) : random_(SeededRandom(seed)), judge_(host_) {
    for (uint8_t t = 1; t <= kTopics; ++t) host_.SetTopic(t, 1 + Below(6));
  }

  void Run() {
    for (int step = 0; step < 150 && !testing::Test::HasFailure(); ++step) {
      Step();
      Look();
    }
    Settle();
  }

 private:
  void Step() {
    switch (Below(16)) {
      case 0:
        return Join();
      case 1:
        return ChangeTopic();
      case 2:
        return host_.Pass(static_cast<Nanos>(Below(6)) * kSecond);
      case 3:
        return host_.Failover();
      case 4:
        if (GroupClient* client = Any()) client->busy = !client->busy;
        return;
      case 5:
        return Leave();
      case 6:
        return Commit();
      case 7:
        return SendAgain();
      case 8:
        return FailoverToWhoKnowsLess();
      case 9:
        return EndTransaction();
      default:
        if (GroupClient* client = Any()) Beat(*client);
    }
  }
  void Look() {
    judge_.Look();
    // As the members see it: nobody has what another one has not given up.
    std::map<TopicPartition, std::string> has;
    for (const GroupClient& client : clients_) {
      if (!Lives(client)) continue;
      for (const TopicPartition& partition : client.held)
        EXPECT_TRUE(has.emplace(partition, client.beat.member).second) << "two members read";
    }
    std::map<TopicPartition, int64_t> committed;
    if (const Group* group = host_.core->Find("g"); group != nullptr)
      for (const auto& [partition, offset] : group->offsets)
        committed[partition] = offset.offset.value();
    EXPECT_EQ(committed, committed_);
  }

  // Everybody lives and does as asked: after a few rounds all partitions are where they belong.
  void Settle() {
    for (GroupClient& client : clients_) client.busy = false;
    if (clients_.empty()) Join();
    for (int round = 0; round < 6; ++round) {
      for (GroupClient& client : clients_) Beat(client);
      host_.Pass(3 * kSecond);
      Look();
    }
    const Group& group = *host_.core->Find("g");
    EXPECT_TRUE(GroupCore::IsStable(group));
    std::map<TopicPartition, int> readers;
    for (const GroupClient& client : clients_)
      if (Lives(client))
        for (const TopicPartition& partition : client.assigned) ++readers[partition];
    EXPECT_EQ(readers.size(), group.holders.size());
    for (const auto& [partition, count] : readers) EXPECT_EQ(count, 1);
  }

  uint32_t Below(uint64_t n) { return static_cast<uint32_t>(random_->Below(n)); }
  GroupClient* Any() { return clients_.empty() ? nullptr : &clients_[Below(clients_.size())]; }
  bool Lives(const GroupClient& client) const {
    const Group* group = host_.core->Find("g");
    if (group == nullptr) return false;
    const auto at = group->members.find(client.beat.member);
    return at != group->members.end() && at->second.session == client.beat.session;
  }
  // The offsets of a deleted topic go with it.
  void ChangeTopic() {
    const auto topic = static_cast<uint8_t>(1 + Below(kTopics));
    host_.SetTopic(topic, Below(8));
    const auto is_gone = [this](const auto& entry) { return !Exists(entry.first.topic); };
    std::erase_if(committed_, is_gone);
    std::erase_if(pending_, is_gone);
  }
  bool Exists(const TopicId& topic) const { return host_.table->partitions.contains(topic); }
  void Join() {
    std::set<std::string> topics;
    for (int t = 1; t <= kTopics; ++t)
      if (Below(3) != 0) topics.insert("t" + std::to_string(t));
    if (topics.empty()) topics.insert("t1");
    clients_.emplace_back(host_, std::string(1, static_cast<char>('a' + Below(5))), ++sessions_,
                          topics);
    Beat(clients_.back());
  }
  void Leave() {
    const GroupClient* client = Any();
    if (client == nullptr) return;
    const auto members = [this] { return host_.core->Find("g")->members.size(); };
    const bool lives = Lives(*client);
    const size_t before = members();
    (void)host_.core->Leave(host_.times.now, "g", client->beat.member, client->beat.session);
    EXPECT_EQ(members(), before - (lives ? 1 : 0)) << "who was replaced leaves for nobody";
    host_.Fold();
  }
  void Beat(GroupClient& client) {
    ++client.beat.progress;
    const Reason reason = client.BeatReason();
    EXPECT_TRUE(reason != Reason::OK || Lives(client)) << "it was replaced";
    if (reason == Reason::OK) sent_.push_back(client.beat);
    if (reason != Reason::UNKNOWN_MEMBER) return;
    client.beat.epoch = {};  // it joins again, with nothing
    client.assigned.clear();
    client.held.clear();
    EXPECT_NE(client.BeatReason(), Reason::UNKNOWN_MEMBER);
  }
  // A heartbeat that was under way for long arrives; nobody hears the answer.
  void SendAgain() {
    if (sent_.empty()) return;
    (void)host_.core->Heartbeat(host_.times, sent_[Below(sent_.size())]);
    host_.Fold();
  }
  // It changes nothing for that, and goes on when it has heard of the newest topics.
  void FailoverToWhoKnowsLess() {
    const size_t before = host_.records;
    EXPECT_TRUE(host_.Failover(older_).ok());
    EXPECT_EQ(host_.records, before) << "decided by older topics";
    if (GroupClient* client = Any()) (void)client->Beat();
    host_.core->SetTopics(host_.times.now, host_.table);
    host_.Fold();
    older_ = host_.table;
  }
  // Mostly one that the member has.
  TopicPartition AnyPartition(const GroupClient& client) {
    if (!client.held.empty() && Below(4) != 0)
      return *std::next(client.held.begin(), Below(client.held.size()));
    const auto topic = static_cast<uint8_t>(1 + Below(kTopics));
    return At(topic, Below(8));
  }
  // Who has the partition can change its offset, and nobody else; and nobody while the transaction
  // of another has yet to. A member may be past it without ever having heard of it: then it says
  // nothing of it, as no client does.
  void Commit() {
    GroupClient* client = Any();
    if (client == nullptr) return;
    const TopicPartition partition = AnyPartition(*client);
    if (!Exists(partition.topic)) return;  // the service refuses that
    const uint64_t session = client->beat.session;
    std::optional<OffsetTransaction> transaction;
    if (Below(3) == 0)
      transaction = {client->beat.member, {static_cast<int64_t>(session), ended_[session]}};
    const auto pending = pending_.find(partition);
    const bool undecided =
        pending != pending_.end() && !(transaction && pending->second.first == transaction->pair);
    const int64_t offset = Below(1000);
    const bool done = client->Commit(partition, offset, ++commits_, transaction) == Reason::OK;
    const Group* group = host_.core->Find("g");
    const auto holder = group->holders.find(partition);
    const bool holds =
        holder != group->holders.end() && holder->second == client->beat.member && Lives(*client);
    EXPECT_TRUE(holds || !done);
    EXPECT_TRUE(!undecided || !done) << "a transaction has yet to decide";
    EXPECT_TRUE(done || undecided || !holds || !client->held.contains(partition));
    if (!done) return;
    EXPECT_EQ(client->Commit(partition, 0, commits_ - 1, transaction), Reason::STALE_COMMIT);
    if (transaction) {
      pending_[partition] = {transaction->pair, offset};
    } else {
      committed_[partition] = offset;
    }
  }
  // Offset by offset, as if there were too many for one batch.
  void EndTransaction() {
    if (pending_.empty()) return;
    const ProducerPair pair = pending_.begin()->second.first;
    const bool commits = Below(2) == 0;
    const auto outcome = commits ? TransactionOutcome::kCommitted : TransactionOutcome::kAborted;
    while (!host_.core->EndTransaction(host_.times, pair, outcome, 1)) host_.Fold();
    host_.Fold();
    for (const auto& [partition, pending] : pending_)
      if (commits && pending.first == pair) committed_[partition] = pending.second;
    std::erase_if(pending_, [&](const auto& item) { return item.second.first == pair; });
    ++ended_[static_cast<uint64_t>(pair.producer)];
  }

  const std::unique_ptr<Random> random_;
  GroupHost host_;
  GroupJudge judge_;
  std::vector<GroupClient> clients_;
  std::vector<MemberHeartbeat> sent_;
  std::shared_ptr<const TopicTable> older_ = host_.table;
  uint64_t sessions_ = 0;
  uint64_t commits_ = 0;
  std::map<uint64_t, int16_t> ended_;  // transactions of each session
  std::map<TopicPartition, int64_t> committed_;
  std::map<TopicPartition, std::pair<ProducerPair, int64_t>> pending_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_GROUPS_GROUP_WORLD_H_
