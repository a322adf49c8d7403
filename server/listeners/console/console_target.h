// ConsoleTarget: answers the console's calls that are meant for this broker.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_TARGET_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_TARGET_H_

#include <atomic>
#include <memory>
#include <shared_mutex>
#include <string>
#include <string_view>

#include "common/env/file_system.h"
#include "server/listeners/grpc/local_calls.h"
#include "server/listeners/grpc/raw_service.h"

namespace varve::server {

class Broker;

// A method beside those of varve.v1. It returns the counters behind the charts, as JSON.
inline constexpr std::string_view kSampleMethod = "sample";

// The calls come from this broker's HTTP port, or from another broker's over the peer port.
// Thread-safe.
class ConsoleTarget {
 public:
  // `files` must outlive this object.
  ConsoleTarget(FileSystem& files, std::string data_dir);

  // Calls fail with STARTING before Attach and after Detach. Both arguments must live until Detach.
  void Attach(Broker& broker, LocalCalls& calls);
  void Detach();
  // Of `caller`, it reads the identity, the origin, the deadline and the cancellation. `done` runs
  // once, on any thread.
  void Call(std::string_view method, const RequestContext& caller, const std::string& request,
            LocalCalls::Done done);

  // varve.internal.v1.ConsoleService
  RawService& peer_service() { return peer_service_; }

 private:
  void ServePeer(grpc::CallbackServerContext& call, const grpc::ByteBuffer& bytes,
                 LocalCalls::Done done);
  absl::Status CheckAddressee(const grpc::CallbackServerContext& call, uint32_t node);
  // Requires mutex_.
  absl::StatusOr<std::string> Sample(const RequestContext& context);

  FileSystem& files_;
  const std::string data_dir_;
  // All of the console together gets the memory and the workers' time of one client.
  const ClientRef client_ = std::make_shared<ClientShare>();
  RawService peer_service_;
  std::atomic<int> peer_calls_{0};
  std::shared_mutex mutex_;  // guards the two below; shared while a call begins
  Broker* broker_ = nullptr;
  LocalCalls* calls_ = nullptr;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_CONSOLE_TARGET_H_
