#include "client/consumer/start_search.h"

#include <algorithm>
#include <map>
#include <utility>

#include "client/consumer/offset_request.h"
#include "client/consumer/subscribe_link.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"
#include "client_wire/group.pb.h"
#include "client_wire/log.pb.h"
#include "common/base/limits.h"
#include "common/base/redrive_topic.h"

namespace varve::client {
namespace {

constexpr Nanos kPatience = 3 * kSecond;
// DescribeGroup waits for the leaders of the group's partitions.
constexpr Nanos kDescribeTimeout = 15 * kSecond;

// The earliest time at which the group is known to have subscribed to the topic: the oldest of its
// commits in that topic, or the join of a member that subscribes to it. A join does not count for a
// topic that Subscribe has added later.
std::optional<int64_t> SubscribedSince(const wire::DescribeGroupReply& group,
                                       const std::string& topic, const GroupSubscription& own) {
  const std::string& pattern = own.wanted().pattern;
  std::optional<int64_t> since;
  const auto note = [&](int64_t time_ms) { since = std::min(since.value_or(time_ms), time_ms); };
  for (const wire::GroupPartition& partition : group.partitions()) {
    const wire::CommittedOffset& committed = partition.committed();
    if (committed.topic() == topic && committed.offset() >= 0) note(committed.committed_ms());
  }
  for (const wire::GroupMember& member : group.members()) {
    const auto& topics = member.subscription().topics();
    if (std::find(topics.begin(), topics.end(), topic) != topics.end() ||
        (!pattern.empty() && member.subscription().pattern() == pattern))
      note(std::max<int64_t>(member.joined_ms(), own.SinceMs(topic)));
  }
  return since;
}

}  // namespace

void StartSearch::Begin(const std::vector<Search>& searches) {
  // Each answer may have 4 KiB of metadata.
  constexpr size_t kMostAtOnce = 2'000;
  static_assert(kMostAtOnce <= limits::kMaxRequestItems);
  if (searches.size() > kMostAtOnce) {
    Begin({searches.begin(), searches.begin() + kMostAtOnce});
    return Begin({searches.begin() + kMostAtOnce, searches.end()});
  }
  std::vector<Search> asked;
  auto request = std::make_shared<wire::FetchOffsetsRequest>();
  request->set_group(group_);
  for (const Search& search : searches) {
    if (search.to) {
      FindForOwner(search, *search.to);
      continue;
    }
    asked.push_back(search);
    wire::TopicPartitions* topic = request->add_topics();
    topic->set_topic(search.partition.topic);
    topic->set_topic_id(search.topic_id);
    topic->add_partitions(search.partition.partition);
  }
  if (asked.empty()) return;
  auto reply = std::make_shared<wire::FetchOffsetsReply>();
  link_->Call("/varve.v1.GroupService/FetchOffsets", request, reply, kPatience,
              IfAlive([asked, reply](StartSearch& self, const Status& status) {
                self.OnFetched(asked, status, *reply);
              }));
}

void StartSearch::FindForOwner(const Search& search, const StartPosition& to) {
  Find(search, to, [search](StartSearch& self, const StartPosition& found) {
    self.ReportFound(search, found, false);
  });
}

void StartSearch::OnFetched(const std::vector<Search>& searches, const Status& status,
                            const wire::FetchOffsetsReply& reply) {
  const bool from_end = start_.kind == StartPosition::Kind::kEnd;
  std::vector<Search> again;
  std::vector<Search> at_end;
  const auto committed = std::make_shared<std::vector<std::pair<Search, StartPosition>>>();
  for (size_t i = 0; i < searches.size(); ++i) {
    const Search& search = searches[i];
    const bool answered = status.ok() && static_cast<int>(i) < reply.offsets_size();
    if (!answered || reply.offsets(static_cast<int>(i)).has_error()) {
      ReportFailure(search,
                    answered ? FromWire(reply.offsets(static_cast<int>(i)).error()) : status);
      again.push_back(search);
    } else if (const wire::CommittedOffset& at = reply.offsets(static_cast<int>(i));
               at.offset() >= 0) {
      committed->emplace_back(search, StartPosition::Offset(at.offset(), at.leader_epoch()));
    } else if (IsRedriveTopic(search.partition.topic)) {
      FindForOwner(search, StartPosition::Start());  // All of its letters are meant for the group.
    } else if (from_end) {
      at_end.push_back(search);
    } else {
      FindForOwner(search, start_);
    }
  }
  const auto release = [committed](StartSearch& self) {
    for (const auto& [search, offset] : std::exchange(*committed, {}))
      self.ReportFound(search, offset, true);
  };
  if (at_end.empty()) {
    release(*this);
  } else {
    // FindEnds depends on the times of the existing commits, which processing would overwrite. A
    // partition without a leader delays the others for a bounded time only.
    After(kPatience, release);
    FindEnds(at_end, release);
  }
  if (again.empty()) return;
  // A topic that this coordinator does not know yet, or no more.
  After(core_->BackoffFor(++failures_), [again](StartSearch& self) {
    std::vector<Search> wanted = again;
    std::erase_if(wanted, [&](const Search& search) { return !self.Wanted(search); });
    self.Begin(wanted);
  });
}

// "The end" is the end at the time when the group subscribed. A partition or topic that is newer
// than the subscription is therefore read from its start.
void StartSearch::FindEnds(const std::vector<Search>& searches,
                           std::function<void(StartSearch&)> done) {
  auto request = std::make_shared<wire::DescribeGroupRequest>();
  request->set_group(group_);
  auto reply = std::make_shared<wire::DescribeGroupReply>();
  link_->Call(
      "/varve.v1.GroupService/DescribeGroup", request, reply, kDescribeTimeout,
      [weak = weak_from_this(), searches, reply, done = std::move(done)](const Status& status) {
        const std::shared_ptr<StartSearch> self = weak.lock();
        const std::shared_ptr<Owner> owner = self == nullptr ? nullptr : self->owner_.lock();
        if (owner == nullptr) return;
        if (!status.ok()) reply->Clear();  // the present end is all that can be known
        const GroupSubscription own = owner->CopySubscription();
        const auto pending = std::make_shared<size_t>(searches.size());
        std::map<std::string, std::optional<int64_t>> since;
        for (const Search& search : searches) {
          const auto [at, fresh] = since.try_emplace(search.partition.topic);
          if (fresh) at->second = SubscribedSince(*reply, at->first, own);
          self->FindEndAt(search, at->second,
                          [search, pending, done](StartSearch& finder, const StartPosition& found) {
                            finder.ReportFound(search, found, false);
                            if (--*pending == 0) done(finder);
                          });
        }
      });
}

void StartSearch::FindEndAt(const Search& search, std::optional<int64_t> time_ms,
                            const Found& found) {
  Find(search, StartPosition::End(),
       [search, time_ms, found](StartSearch& self, const StartPosition& end) {
         if (!time_ms) return found(self, end);
         // The end comes first if a transaction is open, or if the brokers' clocks differ.
         self.Find(search, StartPosition::AppendTime(*time_ms + 1),
                   [end, found](StartSearch& finder, const StartPosition& then) {
                     found(finder, then.value < end.value ? then : end);
                   });
       });
}

void StartSearch::Find(const Search& search, const StartPosition& to, Found found) {
  if (to.kind == StartPosition::Kind::kOffset) return found(*this, to);
  FindLeader({search, to, std::move(found)});
}

void StartSearch::FindLeader(Question question) {
  const std::string name = question.search.partition.topic;
  const auto done = [question = std::move(question)](StartSearch& self, const Status& status,
                                                     const auto& topic) {
    const Search& search = question.search;
    const uint32_t number = search.partition.partition;
    if (!status.ok() || number >= topic->leaders.size() || topic->leaders[number].empty())
      return self.FindAgain(question, status);
    if (!search.topic_id.empty() && search.topic_id != topic->id)
      return self.FindAgain(question, TopicReplaced(topic->name));
    self.Collect(question, topic->leaders[number]);
  };
  core_->metadata().Refresh(name, IfAlive(done));
}

// The questions that have waited for the same metadata share a request. A repeated one goes alone,
// so that a partition which does not answer cannot hold up the others again.
void StartSearch::Collect(Question question, const std::string& leader) {
  if (question.repeated) return AskLeader({std::move(question)}, leader);
  if (collected_.empty()) {
    Post([](StartSearch& self) {
      for (auto& [key, questions] : std::exchange(self.collected_, {}))
        self.AskLeader(std::move(questions), key.first);
    });
  }
  std::vector<Question>& questions = collected_[{leader, question.to.kind}];
  if (questions.size() == limits::kMaxRequestItems) AskLeader(std::exchange(questions, {}), leader);
  questions.push_back(std::move(question));
}

void StartSearch::AskLeader(std::vector<Question> questions, const std::string& leader) {
  wire::ListOffsetsRequest request;
  for (const Question& question : questions) {
    wire::ListOffsetsItem* item = request.add_items();
    item->set_topic(question.search.partition.topic);
    item->set_partition(question.search.partition.partition);
    ToWire(question.to, item->mutable_position());
  }
  RequireFeatureOf(questions.front().to, request);
  request.set_isolation(ToWire(isolation_));
  const auto done = [questions = std::move(questions)](StartSearch& self, const Status& status,
                                                       const wire::ListOffsetsReply& reply) {
    const bool answered = status.ok() && reply.results_size() == std::ssize(questions);
    for (int i = 0; i < std::ssize(questions); ++i) {
      const Question& question = questions[static_cast<size_t>(i)];
      const Status result = answered ? FromWire(reply.results(i).error()) : status;
      if (!answered || !result.ok()) {
        self.FindAgain(question, result);
        continue;
      }
      self.failures_ = 0;
      const wire::ListOffsetsResult& at = reply.results(i);
      question.found(self, StartPosition::Offset(at.offset(), at.leader_epoch()));
    }
  };
  const Nanos timeout = std::max(kPatience, ToNanos(core_->options().request_timeout));
  RequestOffsets(*core_, leader, request, timeout, IfAlive(done));
}

// For as long as the partition is the member's: whoever assigns it knows that it exists.
void StartSearch::FindAgain(Question question, const Status& why) {
  ReportFailure(question.search, why);
  if (failures_ == 0 && !why.ok())
    core_->Log(LogLevel::kWarning, StrCat("cannot find the start offset of a partition of topic \"",
                                          std::string_view(question.search.partition.topic),
                                          "\" yet: ", why.message()));
  if (++failures_ % kFailuresPerBroker == 0) core_->AskSomebodyElse("");
  question.repeated = true;
  After(core_->BackoffFor(failures_), [question = std::move(question)](StartSearch& self) {
    if (self.Wanted(question.search)) self.FindLeader(question);
  });
}

bool StartSearch::Wanted(const Search& search) const {
  const std::shared_ptr<Owner> owner = owner_.lock();
  return owner != nullptr && owner->Wants(search);
}

void StartSearch::ReportFound(const Search& search, const StartPosition& offset, bool committed) {
  if (const std::shared_ptr<Owner> owner = owner_.lock()) owner->OnFound(search, offset, committed);
}

void StartSearch::ReportFailure(const Search& search, const Status& why) {
  // If the partition does not exist, the coordinator takes it away.
  if (why.ok() || HasReason(why, Reason::UNKNOWN_TOPIC, Reason::UNKNOWN_PARTITION)) return;
  if (const std::shared_ptr<Owner> owner = owner_.lock()) owner->OnSearchFailed(search, why);
}

}  // namespace varve::client
