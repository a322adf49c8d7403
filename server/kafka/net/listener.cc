#include "server/kafka/net/listener.h"

#include <sys/socket.h>
#include <unistd.h>

#include <chrono>
#include <condition_variable>
#include <future>
#include <map>
#include <mutex>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/kafka/net/connection.h"
#include "server/kafka/net/io_thread.h"

namespace varve::server::kafka {
namespace {

// A misconfigured client reconnects many times a second, and must not fill the log.
constexpr int kMaxReportsPerInterval = 20;
constexpr Nanos kReportInterval = 10 * kSecond;

class AsioListener final : public Listener {
 public:
  AsioListener(std::unique_ptr<Acceptor> acceptor, Services services, ListenerOptions options)
      : shared_{options, std::make_shared<SessionShared>(AllApis(), services, RealClock(),
                                                         options.handlers)},
        workers_(std::max<size_t>(options.threads, 1)),
        acceptor_(std::move(acceptor)) {
    for (size_t i = 0; i < workers_.size(); ++i) {
      workers_[i].thread = std::make_shared<IoThread>(StrCat("kafka-", i));
      ScheduleTimeouts(workers_[i]);
    }
    acceptor_->Start([this](int socket) {
      Worker& worker = workers_[accepted_++ % workers_.size()];
      ++shared_.sessions->metrics.connections;
      worker.thread->Post([this, &worker, socket] { Adopt(worker, socket); });
    });
  }
  ~AsioListener() override { Shutdown(0); }

  const KafkaMetrics& metrics() const override { return shared_.sessions->metrics; }

  void Drain() override {
    if (stopped_) return;
    acceptor_->Stop();
    OnAllConnections([](Connection& connection) { connection.Drain(); });
  }

  void Shutdown(Nanos grace) override {
    if (std::exchange(stopped_, true)) return;
    acceptor_->Stop();
    if (grace > 0) {
      std::unique_lock lock(mutex_);
      all_closed_.wait_for(lock, std::chrono::nanoseconds(grace),
                           [this] { return shared_.sessions->metrics.connections == 0; });
    }
    OnAllConnections([](Connection& connection) { connection.Close(absl::OkStatus()); });
    for (Worker& worker : workers_) worker.thread->Stop();
  }

 private:
  struct Worker {
    std::shared_ptr<IoThread> thread;
    std::map<Connection*, std::shared_ptr<Connection>> connections;  // Used on that thread only.

    // `use` may close the connection.
    void ForEach(const std::function<void(Connection&)>& use) {
      for (auto next = connections.begin(); next != connections.end();) {
        const std::shared_ptr<Connection> connection = (next++)->second;
        use(*connection);
      }
    }
  };

  // Blocks until `use` has run for every connection.
  void OnAllConnections(const std::function<void(Connection&)>& use) {
    for (Worker& worker : workers_) {
      std::promise<void> done;
      std::future<void> finished = done.get_future();
      worker.thread->Post([&, done = std::move(done)]() mutable {
        worker.ForEach(use);
        done.set_value();
      });
      finished.wait();
    }
  }

  void ScheduleTimeouts(Worker& worker) {
    const Nanos shortest = std::min(shared_.options.idle_timeout, shared_.options.stall_timeout);
    worker.thread->RunAt(RealClock().Now() + std::min(kSecond, shortest / 2), [this, &worker] {
      const MonoTime now = RealClock().Now();
      worker.ForEach([now](Connection& connection) { connection.CheckTimeouts(now); });
      ScheduleTimeouts(worker);
    });
  }

  void Adopt(Worker& worker, int descriptor) {
    sockaddr_storage address{};
    socklen_t length = sizeof address;
    ::getsockname(descriptor, reinterpret_cast<sockaddr*>(&address), &length);
    asio::ip::tcp::socket socket(worker.thread->context());
    asio::error_code error;
    std::ignore =
        socket.assign(address.ss_family == AF_INET6 ? asio::ip::tcp::v6() : asio::ip::tcp::v4(),
                      descriptor, error);
    if (error) {
      ::close(descriptor);
      return NoteClosed("", MakeError(Reason::OVERLOADED, "cannot watch it: ", error.message()));
    }
    const auto connection =
        std::make_shared<Connection>(std::move(socket), worker.thread, shared_,
                                     [this, &worker](Connection& closed, const absl::Status& why) {
                                       NoteClosed(closed.client(), why);
                                       worker.connections.erase(&closed);
                                     });
    worker.connections[connection.get()] = connection;
    connection->Start();
  }

  void NoteClosed(const std::string& client, const absl::Status& why) {
    KafkaMetrics& metrics = shared_.sessions->metrics;
    const std::lock_guard lock(mutex_);
    if (--metrics.connections == 0) all_closed_.notify_all();
    if (why.ok() || ReasonOf(why) == Reason::STARTING || ReasonOf(why) == Reason::SHUTTING_DOWN)
      return;
    (ReasonOf(why) == Reason::DEADLINE_EXCEEDED ? metrics.closed_stalled : metrics.closed_error)
        .Add();
    if (const MonoTime now = RealClock().Now(); now >= next_interval_) {
      next_interval_ = now + kReportInterval;
      reports_ = 0;
    }
    if (shared_.options.report && reports_++ < kMaxReportsPerInterval)
      shared_.options.report(client, MessageOf(why));
  }

  ConnectionShared shared_;
  std::vector<Worker> workers_;
  const std::unique_ptr<Acceptor> acceptor_;
  size_t accepted_ = 0;  // Used on the acceptor's thread only.
  bool stopped_ = false;
  std::mutex mutex_;  // Guards the members below.
  std::condition_variable all_closed_;
  MonoTime next_interval_;
  int reports_ = 0;
};

}  // namespace

std::unique_ptr<Listener> Listener::Start(std::unique_ptr<Acceptor> acceptor, Services services,
                                          ListenerOptions options) {
  return std::make_unique<AsioListener>(std::move(acceptor), services, std::move(options));
}

}  // namespace varve::server::kafka
