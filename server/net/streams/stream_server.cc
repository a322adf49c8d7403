#include "server/net/streams/stream_server.h"

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <future>
#include <map>
#include <mutex>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/net/streams/io_thread.h"
#include "server/net/streams/plaintext_refusal.h"
#include "server/net/streams/tcp_stream.h"
#include "server/net/streams/tls_stream.h"
#include "server/net/tls/certificate_store.h"
#include "server/net/tls/handshake.h"

namespace varve::server {
namespace {

// A misconfigured client reconnects many times a second, and must not fill the log.
constexpr int kMaxReportsPerInterval = 20;
constexpr Nanos kReportInterval = 10 * kSecond;
// The audit log has the failed logins, with their users.
constexpr Nanos kLoginReportInterval = 60 * kSecond;

// Stands in for the protocol's connection until the TLS handshake is complete.
class PendingHandshake final : public StreamConnection {
 public:
  PendingHandshake(std::shared_ptr<TlsStream> stream, std::function<void()> on_complete,
                   std::function<void(const absl::Status&)> on_closed)
      : stream_(std::move(stream)),
        on_complete_(std::move(on_complete)),
        on_closed_(std::move(on_closed)) {}

  void Start() override {
    stream_->Handshake([this](const absl::StatusOr<size_t>& result) {
      if (!result.ok() || *result == 0) return Close(result.status());
      on_complete_();
    });
  }
  void OnTick(MonoTime now) override {
    if (now - began_ <= kLoginTimeout.count() * kSecond) return;
    Close(MakeError(Reason::DEADLINE_EXCEEDED,
                    "the client did not finish the TLS handshake within ", kLoginTimeout.count(),
                    " s"));
  }
  void Drain() override { Close(absl::OkStatus()); }
  void Close(const absl::Status& why) override {
    stream_->Close("");
    on_closed_(why);
  }

 private:
  const std::shared_ptr<TlsStream> stream_;
  const MonoTime began_ = RealClock().Now();
  const std::function<void()> on_complete_;
  const std::function<void(const absl::Status&)> on_closed_;
};

class AsioServer final : public StreamServer {
 public:
  AsioServer(std::unique_ptr<Acceptor> acceptor, StreamServerOptions options, Factory factory)
      : options_(std::move(options)),
        factory_(std::move(factory)),
        workers_(std::max<size_t>(options_.threads, 1)),
        acceptor_(std::move(acceptor)) {
    for (size_t i = 0; i < workers_.size(); ++i) {
      workers_[i].thread = std::make_shared<IoThread>(StrCat(options_.name, "-", i));
      ScheduleTick(workers_[i]);
    }
    acceptor_->Start([this](int socket) {
      const uint64_t id = accepted_++;
      Worker& worker = workers_[id % workers_.size()];
      NoteOpened();
      worker.thread->Post([this, &worker, id, socket] { Adopt(worker, id, socket); });
    });
  }
  ~AsioServer() override { Shutdown(0); }

  void Drain() override {
    if (stopped_) return;
    acceptor_->Stop();
    OnAllConnections([](StreamConnection& connection) { connection.Drain(); });
  }

  void Shutdown(Nanos grace) override {
    if (std::exchange(stopped_, true)) return;
    acceptor_->Stop();
    if (grace > 0) {
      std::unique_lock lock(mutex_);
      all_closed_.wait_for(lock, std::chrono::nanoseconds(grace), [this] { return open_ == 0; });
    }
    OnAllConnections([](StreamConnection& connection) { connection.Close(absl::OkStatus()); });
    for (Worker& worker : workers_) worker.thread->Stop();
  }

 private:
  // Its connections are used on its thread only.
  struct Worker {
    std::shared_ptr<IoThread> thread;
    std::map<uint64_t, std::shared_ptr<StreamConnection>> connections;

    // `use` may close connections.
    void ForEach(const std::function<void(StreamConnection&)>& use) {
      for (auto next = connections.begin(); next != connections.end();) {
        const auto [id, connection] = *next;
        use(*connection);
        next = connections.upper_bound(id);
      }
    }
    // The connection may be on the stack, so it dies in a later task.
    void Release(uint64_t id) {
      if (auto node = connections.extract(id)) thread->Post([kept = std::move(node.mapped())] {});
    }
    void Start(uint64_t id, const std::shared_ptr<StreamConnection>& connection) {
      Release(id);
      connections[id] = connection;
      connection->Start();
    }
  };

  // Blocks until `use` has run for every connection.
  void OnAllConnections(const std::function<void(StreamConnection&)>& use) {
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

  void ScheduleTick(Worker& worker) {
    worker.thread->RunAt(RealClock().Now() + options_.tick, [this, &worker] {
      const MonoTime now = RealClock().Now();
      worker.ForEach([now](StreamConnection& connection) { connection.OnTick(now); });
      ScheduleTick(worker);
    });
  }

  void Adopt(Worker& worker, uint64_t id, int descriptor) {
    const auto tcp = TcpStream::Adopt(worker.thread->context(), descriptor);
    if (!tcp.ok()) return NoteClosed("", tcp.status());
    const auto on_closed = [this, &worker, id,
                            client = (*tcp)->peer().address](const absl::Status& why) {
      NoteClosed(client, why);
      worker.Release(id);
    };
    const auto serve = [this, &worker, id, on_closed,
                        now = RealClock().Now()](std::shared_ptr<Stream> stream) {
      worker.Start(id, factory_({std::move(stream), worker.thread, now, on_closed}));
    };
    if (options_.tls == nullptr) return serve(*tcp);
    const auto refuse = [this, on_closed,
                         client = (*tcp)->peer().address](const absl::Status& why) {
      if (!why.ok()) options_.tls->NoteRefusal(options_.name, client, MessageOf(why));
      on_closed(absl::OkStatus());
    };
    if (!BeginsWithTls(descriptor)) {
      if (options_.tls->accepts_plaintext()) return serve(*tcp);
      options_.tls->NoteRefusal(options_.name, (*tcp)->peer().address, kPlaintextOnTlsPort);
      return worker.Start(id,
                          NewPlaintextRefusal({*tcp, worker.thread, RealClock().Now(), on_closed},
                                              options_.explain_plaintext));
    }
    const auto tls = std::make_shared<TlsStream>(*tcp, options_.tls->Context(TlsPort::kClient));
    worker.Start(id, std::make_shared<PendingHandshake>(
                         tls, [serve, tls] { serve(tls); }, refuse));
  }

  void NoteOpened() {
    const std::lock_guard lock(mutex_);
    ++open_;
    if (options_.on_connection_count) options_.on_connection_count(open_);
  }

  void NoteClosed(const std::string& client, const absl::Status& why) {
    const std::lock_guard lock(mutex_);
    if (--open_ == 0) all_closed_.notify_all();
    if (options_.on_connection_count) options_.on_connection_count(open_);
    if (why.ok() || ReasonOf(why) == Reason::STARTING || ReasonOf(why) == Reason::SHUTTING_DOWN)
      return;
    if (options_.on_failed) options_.on_failed(why);
    const MonoTime now = RealClock().Now();
    if (ReasonOf(why) == Reason::UNAUTHENTICATED || ReasonOf(why) == Reason::LOGIN_THROTTLED) {
      if (now < next_login_report_) return;
      next_login_report_ = now + kLoginReportInterval;
    }
    if (now >= next_interval_) {
      next_interval_ = now + kReportInterval;
      reports_ = 0;
    }
    if (options_.report && reports_++ < kMaxReportsPerInterval)
      options_.report(client, MessageOf(why));
  }

  const StreamServerOptions options_;
  const Factory factory_;
  std::vector<Worker> workers_;
  const std::unique_ptr<Acceptor> acceptor_;
  uint64_t accepted_ = 0;  // Used on the acceptor's thread only.
  bool stopped_ = false;
  std::mutex mutex_;  // Guards the members below.
  std::condition_variable all_closed_;
  size_t open_ = 0;
  MonoTime next_interval_;
  MonoTime next_login_report_;
  int reports_ = 0;
};

}  // namespace

std::unique_ptr<StreamServer> StreamServer::Start(std::unique_ptr<Acceptor> acceptor,
                                                  StreamServerOptions options, Factory factory) {
  return std::make_unique<AsioServer>(std::move(acceptor), std::move(options), std::move(factory));
}

}  // namespace varve::server
