// StartSearch: finds the offsets at which the partitions of a consumer begin.
#ifndef VARVE_CLIENT_CONSUMER_START_SEARCH_H_
#define VARVE_CLIENT_CONSUMER_START_SEARCH_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/consumer/consumer_member.h"
#include "client/consumer/group_subscription.h"
#include "client/core/client_core.h"
#include "client/core/coordinator_link.h"
#include "varve/consumer.h"

namespace varve::client {

namespace wire {
class FetchOffsetsReply;
}

// A partition begins at its seek, else at the group's offset, else as the option `start` says. Each
// search is retried for as long as the owner wants it. Belongs to the executor.
class StartSearch : public WeaklyHeld<StartSearch> {
 public:
  using Search = ConsumerMember::Search;
  class Owner {
   public:
    virtual ~Owner() = default;
    [[nodiscard]] virtual bool Wants(const Search& search) const = 0;
    [[nodiscard]] virtual GroupSubscription CopySubscription() const = 0;
    // `committed` says that the offset is the group's.
    virtual void OnFound(const Search& search, const StartPosition& offset, bool committed) = 0;
    virtual void OnSearchFailed(const Search& search, const Status& why) = 0;
  };
  using Found = std::function<void(StartSearch&, const StartPosition& offset)>;

  StartSearch(std::shared_ptr<ClientCore> core, std::shared_ptr<CoordinatorLink> link,
              const ConsumerOptions& options, std::weak_ptr<Owner> owner)
      : WeaklyHeld(std::move(core)),
        link_(std::move(link)),
        group_(options.group),
        start_(options.start),
        isolation_(options.reader.isolation),
        owner_(std::move(owner)) {}

  // The owner gets the results.
  void Begin(const std::vector<Search>& searches);
  // Turns a position into an offset.
  void Find(const Search& search, const StartPosition& to, Found found);

 private:
  struct Question {
    Search search;
    StartPosition to;
    Found found;
    bool repeated = false;
  };

  void FindForOwner(const Search& search, const StartPosition& to);
  void OnFetched(const std::vector<Search>& searches, const Status& status,
                 const wire::FetchOffsetsReply& reply);
  // For partitions without a committed offset, when the group begins at the end. Calls `done` once
  // the owner has all their positions.
  void FindEnds(const std::vector<Search>& searches, std::function<void(StartSearch&)> done);
  // Finds the end that the partition had at that time.
  void FindEndAt(const Search& search, std::optional<int64_t> time_ms, const Found& found);
  void FindLeader(Question question);
  void Collect(Question question, const std::string& leader);
  void AskLeader(std::vector<Question> questions, const std::string& leader);
  void FindAgain(Question question, const Status& why);
  // These three call the owner, if it still exists.
  [[nodiscard]] bool Wanted(const Search& search) const;
  void ReportFound(const Search& search, const StartPosition& offset, bool committed);
  void ReportFailure(const Search& search, const Status& why);

  const std::shared_ptr<CoordinatorLink> link_;
  const std::string group_;
  const StartPosition start_;
  const ReadIsolation isolation_;
  const std::weak_ptr<Owner> owner_;
  // By their leader and the kind of their position, which an older broker may refuse.
  std::map<std::pair<std::string, StartPosition::Kind>, std::vector<Question>> collected_;
  uint32_t failures_ = 0;  // since the last answer
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_START_SEARCH_H_
