// TestCluster: brokers within the calling process, for tests of programs that use the client
// library. They are the brokers that varved runs, with real files and connections, so that what
// works against them works against a cluster.
#ifndef VARVE_TESTING_H_
#define VARVE_TESTING_H_

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "varve/api.h"
#include "varve/status.h"

namespace varve {
namespace server {
class LocalCluster;
}
inline namespace v0 {

struct VARVE_API TestClusterOptions {
  // 1 to 5. Topics of several replicas need as many brokers.
  int brokers = 1;
  // Where the brokers keep their data. It stays there: "varved inspect" shows it, and a later
  // cluster of as many brokers goes on with it. Empty: a new directory below TMPDIR, removed with
  // the cluster.
  std::string directory;
  // The least important messages of brokers written to standard error: "debug", "info", "warn" or
  // "error". Empty: none. The cluster started last decides for the whole process.
  std::string log_level;
};

// Thread-safe; a move and the destructor are not. Several may live in one process.
//
// A record is acknowledged when it is on disk, as with varved; a temporary directory on tmpfs makes
// tests faster. Listens on free ports of 127.0.0.1, without authentication: whoever is on this
// machine may connect.
//
// The brokers' threads block signals. The process's limit of open files is
// raised to what the system allows. A program that contains generated code of varve's own .proto
// files cannot link this library: Protobuf ends a process that has the same file twice.
class VARVE_API TestCluster {
 public:
  // Returns when clients are served. INVALID_REQUEST for options that are not allowed, else what
  // varved would say: NO_SPACE, PERMISSION_DENIED, ...; DEADLINE_EXCEEDED after a minute.
  VARVE_ENTRY_POINT static Result<TestCluster> Start(TestClusterOptions options = {});
  TestCluster(TestCluster&&) noexcept;
  TestCluster& operator=(TestCluster&&) noexcept;
  // Stops the brokers. Clients may outlive it.
  ~TestCluster();

  // host:port of each broker, for ClientOptions::bootstrap. Never changes.
  [[nodiscard]] const std::vector<std::string>& bootstrap() const;

  // Brokers count from 1. Stopping one is what SIGTERM is to varved: it gives its leaderships away,
  // lets requests under way finish for a second, and closes its connections. What was acknowledged
  // is there when it starts again. Success if it is stopped already; INVALID_REQUEST for a number
  // without broker.
  Status StopBroker(int broker);
  // Starts it again on the same address and directory, and returns when it serves clients. While
  // fewer than a majority are started none can serve; those begin with the one that makes it up.
  // Success if it runs already; errors are those of Start, after which this broker cannot be
  // started again within this process.
  Status StartBroker(int broker);
  // Stops it as kill -9 does, as far as clients and other brokers can tell: connections break in
  // the middle of requests, and nobody leads in its place until the others have noticed. Otherwise
  // like StopBroker.
  Status KillBroker(int broker);

  // Faults of the next `count` answers to a method of varve.v1, whichever broker gives them and
  // whoever gets them. What was asked for has been done all the same: answers that are errors
  // anyway do not count. "Produce" acknowledges records; members of groups ask for "Heartbeat" and
  // "CommitOffsets"; docs/reference/wire_api.md has the others. Takes the place of the method's
  // fault before, which a count of 0 ends. INVALID_REQUEST when there is no such method or reason.
  //
  // The client gets an error of docs/reference/errors.md instead. UNAVAILABLE is what it sees of an
  // answer that is lost with its connection. MEMBER_FENCED or UNKNOWN_MEMBER to a "Heartbeat" end a
  // membership.
  Status FailAnswers(const std::string& method, uint32_t count,
                     const std::string& reason = "UNAVAILABLE");
  // The answer comes late; the client may have given up by then.
  Status DelayAnswers(const std::string& method, uint32_t count, std::chrono::milliseconds delay);

 private:
  explicit TestCluster(std::unique_ptr<server::LocalCluster> cluster);
  std::unique_ptr<server::LocalCluster> cluster_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_TESTING_H_
