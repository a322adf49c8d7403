// ClientRedirect: makes a client ask another broker when this one cannot tell it where to go.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_CLIENT_REDIRECT_H_
#define VARVE_SERVER_LISTENERS_KAFKA_CLIENT_REDIRECT_H_

#include <optional>

#include "server/kafka_protocol/wire/metadata.h"
#include "server/listeners/kafka/call.h"
#include "server/listeners/kafka/endpoints.h"

namespace varve::server::kafka {

// Clients repeat Metadata and FindCoordinator on the connection that they have, and no error code
// makes all of them try another broker. This class closes a connection that keeps getting answers
// which a broker with better links might improve on. The connection owns it and uses it on its
// executor. Call the methods before responding: the response is still sent.
class ClientRedirect {
 public:
  // For a broker that is cut off and names no leader to this client.
  static constexpr Nanos kShortPatience = 500 * kMillisecond;
  // Otherwise. It outlasts an election, and librdkafka's longest delay between connections.
  static constexpr Nanos kLongPatience = 10 * kSecond;

  void NoteMetadata(Call& call, const Endpoints& endpoints, const wire::MetadataResponse& response);
  void NoteCoordinator(Call& call, const Endpoints& endpoints, bool found);

 private:
  // Consecutive doubtful answers of one API.
  struct Streak {
    MonoTime first;
    MonoTime last;
  };
  void Note(Call& call, const Endpoints& endpoints, bool doubtful,
            std::optional<Streak>* streak) const;

  std::optional<Streak> metadata_;
  std::optional<Streak> coordinator_;
  bool named_a_leader_ = false;  // in the last response that had topics
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_CLIENT_REDIRECT_H_
