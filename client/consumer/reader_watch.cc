// How ReaderCore notices that a silent broker leads no more. A frozen process keeps its
// connections.
#include <algorithm>
#include <utility>

#include "client/consumer/reader_core.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

constexpr Nanos kInterval = 500 * kMillisecond;
// Silence is the rule where nobody writes, so the reader asks about it after 1, 2, 4 and 8 s, and
// then rarely. The keepalive would take up to a minute to find a frozen leader.
constexpr Nanos kSilence = kSecond;
constexpr uint32_t kEarlyQuestions = 4;
constexpr Nanos kLaterQuestionInterval = 15 * kSecond;

// How long the silence must have lasted for the next question.
Nanos NextQuestionAfter(uint32_t questions) {
  if (questions < kEarlyQuestions) return kSilence << questions;
  return (questions - kEarlyQuestions + 1) * kLaterQuestionInterval;
}

}  // namespace

void ReaderCore::ArmWatch() {
  if (std::exchange(watching_, true)) return;
  After(kInterval, [](ReaderCore& self) {
    self.watching_ = false;
    self.Watch();
  });
}

void ReaderCore::Watch() {
  std::vector<std::shared_ptr<SubscribeLink>> links;
  links.reserve(routes_.size());
  for (const auto& [address, route] : routes_) {
    if (route.link != nullptr) links.push_back(route.link);
  }
  for (const std::shared_ptr<SubscribeLink>& link : links) {
    if (link->subscriptions().empty()) continue;
    ArmWatch();
    if (link->Silence() >= NextQuestionAfter(link->questions)) AskAbout(link);
  }
}

void ReaderCore::AskAbout(const std::shared_ptr<SubscribeLink>& link) {
  if (std::exchange(link->question_under_way, true)) return;
  // Itself it may not answer, or not know better.
  // Questions that fell due while the process was suspended are not asked one by one.
  while (NextQuestionAfter(link->questions) <= link->Silence()) ++link->questions;
  core_->AskSomebodyElse(link->address());
  core_->metadata().Refresh(
      link->subscriptions().begin()->second->partition.topic,
      [weak = weak_from_this(), silent = std::weak_ptr<SubscribeLink>(link)](
          const Status& status, const std::shared_ptr<const TopicInfo>& topic) {
        const std::shared_ptr<ReaderCore> self = weak.lock();
        const std::shared_ptr<SubscribeLink> alive = silent.lock();
        if (self == nullptr || alive == nullptr) return;
        alive->question_under_way = false;
        if (status.ok()) self->OnLeaders(*alive, *topic);
      });
}

void ReaderCore::OnLeaders(SubscribeLink& link, const TopicInfo& topic) {
  if (link.Silence() < kSilence) return;
  const auto& subscriptions = link.subscriptions();
  const bool moved = std::any_of(subscriptions.begin(), subscriptions.end(), [&](const auto& item) {
    const TopicPartition& partition = item.second->partition;
    if (partition.topic != topic.name || partition.partition >= topic.leaders.size()) return false;
    const std::string& leader = topic.leaders[partition.partition];
    return !leader.empty() && leader != link.address();
  });
  if (!moved) return;
  link.GiveUp(Error(Reason::UNAVAILABLE, "broker ", std::string_view(link.address()),
                    " is unresponsive and is no longer the leader"));
}

void ReaderCore::CheckStandstill() {
  const auto stuck = std::ranges::find_if(subscriptions_, [](const auto& item) {
    return item.second->NeedsLink() && item.second->failures > 0;
  });
  const bool waits = !closed_ && stuck != subscriptions_.end();
  standstill_.Check(waits ? StrCat("a reader of topic \"", stuck->second->partition.topic, "\"")
                          : "");
}

}  // namespace varve::client
