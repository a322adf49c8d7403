// SecurityWriter: the part of the controller that changes users, ACLs and quotas.
#ifndef VARVE_SERVER_CONTROLLER_SECURITY_WRITER_H_
#define VARVE_SERVER_CONTROLLER_SECURITY_WRITER_H_

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "common/env/event_sink.h"
#include "common/env/lifetime.h"
#include "server/api/peer_service.h"
#include "server/partition/state_machine/keyed_log.h"

namespace varve::server {

class Catalogue;
class SecurityStore;
struct SecurityRecord;

// Proposes one change at a time, so each is checked against a state that holds all earlier ones.
// Confined to the metadata partition's shard; all references must outlive it.
class SecurityWriter {
 public:
  static constexpr size_t kMaxWaiting = 1'000;

  SecurityWriter(KeyedLog& log, const SecurityStore& store, const Catalogue& catalogue,
                 EventSink& events);

  // Answers with a serialized SecurityResult once the change is committed and applied here.
  void Change(ChangeSecurityRequest request, Reply<std::string> reply);
  // Call it regularly. Once all brokers of an upgraded cluster have reported their configuration,
  // it writes the records of PlanAccessUpgrade.
  void ReviewUpgrade(WallTime now);
  // Call it after KeyedLog::Stop. Refuses the changes that wait.
  void Stop();

 private:
  struct Waiting {
    ChangeSecurityRequest request;
    Reply<std::string> reply;
  };
  void StartWaiting();
  void Start(Waiting change);
  void Propose(std::vector<SecurityRecord> records, absl::AnyInvocable<void(absl::Status)> done);

  KeyedLog& log_;
  const SecurityStore& store_;
  const Catalogue& catalogue_;
  EventSink& events_;
  std::deque<Waiting> waiting_;
  bool proposing_ = false;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_SECURITY_WRITER_H_
