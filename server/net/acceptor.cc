#include "server/net/acceptor.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <map>
#include <system_error>
#include <thread>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/net/listening_socket.h"

namespace varve::server {
namespace {

using SteadyTime = std::chrono::steady_clock::time_point;

constexpr size_t kOwnBudget = 1024;
constexpr std::chrono::milliseconds kAcceptRetry{20};
// Keys of events. Those of silent connections follow, in the order of their deadlines.
constexpr uint64_t kStopKey = 0;
constexpr uint64_t kListenKey = 1;

// Errors that belong to the one connection that was to be accepted (accept(2)).
bool IsConnectionError(int error) {
  constexpr int kErrors[] = {EINTR,  ECONNABORTED, EPROTO,       EPERM,       ENETDOWN,
                             ENONET, EHOSTDOWN,    EHOSTUNREACH, ENETUNREACH, ENOPROTOOPT};
  return std::find(std::begin(kErrors), std::end(kErrors), error) != std::end(kErrors);
}

void EnableProbes(int socket, std::chrono::seconds after) {
  const auto set = [socket](int level, int option, int value) {
    ::setsockopt(socket, level, option, &value, sizeof(value));
  };
  set(IPPROTO_TCP, TCP_KEEPIDLE, static_cast<int>(after.count()));
  set(IPPROTO_TCP, TCP_KEEPINTVL, 5);
  set(IPPROTO_TCP, TCP_KEEPCNT, 12);
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
}

class EpollAcceptor final : public Acceptor {
 public:
  EpollAcceptor(AcceptorOptions options, ListeningSockets listening)
      : options_(std::move(options)), listening_(std::move(listening)) {}
  ~EpollAcceptor() override { Stop(); }

  absl::Status Open();
  [[nodiscard]] int port() const override { return listening_.port; }
  void Start(Handler handler) override {
    handler_ = std::move(handler);
    thread_ = std::thread([this] { Run(); });
  }
  void Stop() override;

 private:
  struct Silent {
    UniqueFd socket;
    SteadyTime deadline;
  };

  bool Watch(int operation, int descriptor, uint32_t events, uint64_t key) const {
    epoll_event event{.events = events, .data = {.u64 = key}};
    return ::epoll_ctl(epoll_.get(), operation, descriptor, &event) == 0;
  }
  void Run();
  [[nodiscard]] int MillisecondsToWait() const;
  void AcceptFromAll();
  // Returns 0, or the errno of a failure that will recur.
  int AcceptOne(int listener);
  void Hold(UniqueFd socket);
  void OnReadable(uint64_t key, uint32_t events);
  void CloseOldestSilent();
  void TakeSpare();

  const AcceptorOptions options_;
  ListeningSockets listening_;
  size_t id_ = 0;  // in the budget
  UniqueFd epoll_, stop_;
  Handler handler_;
  std::thread thread_;
  // The thread owns the rest while it runs.
  std::map<uint64_t, Silent> silent_;  // by key
  uint64_t next_key_ = kListenKey + 1;
  UniqueFd spare_;
  // While accepting fails, the listening sockets are tried at `retry_at_` and are not watched.
  int failure_ = 0;
  SteadyTime retry_at_;
};

absl::Status EpollAcceptor::Open() {
  epoll_ = UniqueFd(::epoll_create1(EPOLL_CLOEXEC));
  if (epoll_.valid()) stop_ = UniqueFd(::eventfd(0, EFD_CLOEXEC));
  bool ok = stop_.valid() && Watch(EPOLL_CTL_ADD, stop_.get(), EPOLLIN, kStopKey);
  for (const UniqueFd& socket : listening_.sockets)
    ok = ok && Watch(EPOLL_CTL_ADD, socket.get(), EPOLLIN, kListenKey);
  if (!ok)
    return MakeError(Reason::OVERLOADED, "cannot listen on ", options_.address, ": ",
                     std::generic_category().message(errno));
  TakeSpare();
  id_ = options_.budget->AddListener(options_.name);
  return absl::OkStatus();
}

void EpollAcceptor::Stop() {
  if (thread_.joinable()) {
    ::eventfd_write(stop_.get(), 1);
    thread_.join();
  }
  listening_.sockets.clear();
  while (!silent_.empty()) CloseOldestSilent();
}

void EpollAcceptor::Run() {
  ::pthread_setname_np(::pthread_self(), StrCat("accept-", options_.name).substr(0, 15).c_str());
  std::array<epoll_event, 64> events{};
  while (true) {
    const int count = ::epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()),
                                   MillisecondsToWait());
    bool pending = false;
    for (int i = 0; i < count; ++i) {
      const epoll_event& event = events[static_cast<size_t>(i)];
      if (event.data.u64 == kStopKey) return;
      if (event.data.u64 == kListenKey)
        pending = true;
      else
        OnReadable(event.data.u64, event.events);
    }
    const SteadyTime now = std::chrono::steady_clock::now();
    // Bytes may have arrived in time for connections whose events did not fit.
    const bool seen_all = count >= 0 && static_cast<size_t>(count) < events.size();
    while (seen_all && !silent_.empty() && silent_.begin()->second.deadline <= now)
      CloseOldestSilent();
    if (failure_ == 0 ? pending : now >= retry_at_) AcceptFromAll();
  }
}

int EpollAcceptor::MillisecondsToWait() const {
  SteadyTime until = failure_ != 0 ? retry_at_ : SteadyTime::max();
  if (!silent_.empty()) until = std::min(until, silent_.begin()->second.deadline);
  if (until == SteadyTime::max()) return -1;
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(until - std::chrono::steady_clock::now());
  return static_cast<int>(std::max<int64_t>(left.count(), 0));
}

void EpollAcceptor::AcceptFromAll() {
  int failure = 0;
  for (const UniqueFd& socket : listening_.sockets)
    if (const int error = AcceptOne(socket.get()); error != 0) failure = error;
  retry_at_ = std::chrono::steady_clock::now() + kAcceptRetry;
  if (std::exchange(failure_, failure) == failure) return;
  options_.budget->SetFailure(id_, failure == 0 ? "" : std::generic_category().message(failure));
  for (const UniqueFd& socket : listening_.sockets)
    Watch(EPOLL_CTL_MOD, socket.get(), failure == 0 ? uint32_t{EPOLLIN} : 0, kListenKey);
}

int EpollAcceptor::AcceptOne(int listener) {
  const auto accept = [listener] {
    return ::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
  };
  TakeSpare();
  int socket = accept();
  const int error = socket >= 0 || errno == EAGAIN || IsConnectionError(errno) ? 0 : errno;
  if ((error == EMFILE || error == ENFILE) && spare_.valid()) {
    spare_ = UniqueFd();
    socket = accept();
    if (socket < 0) TakeSpare();
  }
  if (socket >= 0) Hold(UniqueFd(socket));
  return error;
}

void EpollAcceptor::TakeSpare() {
  if (options_.keep_spare_descriptor && !spare_.valid())
    spare_ = UniqueFd(::eventfd(0, EFD_CLOEXEC));
}

void EpollAcceptor::Hold(UniqueFd socket) {
  if (options_.replace_oldest) options_.budget->MakeRoom();
  if (!options_.budget->Admit(id_, socket.get())) return;
  const int yes = 1;
  ::setsockopt(socket.get(), IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
  const auto timeout = static_cast<unsigned>(options_.unacknowledged_timeout.count());
  if (timeout > 0)
    ::setsockopt(socket.get(), IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout, sizeof(timeout));
  if (options_.probe_after.count() > 0) EnableProbes(socket.get(), options_.probe_after);
  // Edge-triggered, because the bytes of an incomplete opening stay unread.
  if (!Watch(EPOLL_CTL_ADD, socket.get(), EPOLLIN | EPOLLRDHUP | EPOLLET, next_key_)) {
    options_.budget->EndSilence(socket.get());
    return;
  }
  silent_[next_key_++] = {std::move(socket),
                          std::chrono::steady_clock::now() + options_.opening_timeout};
}

void EpollAcceptor::OnReadable(uint64_t key, uint32_t events) {
  const auto found = silent_.find(key);
  if (found == silent_.end()) return;
  const int socket = found->second.socket.get();
  std::array<char, kMaxOpeningBytes> bytes;
  const size_t wanted = options_.is_opening ? bytes.size() : 1;
  const ssize_t got = ::recv(socket, bytes.data(), wanted, MSG_PEEK);
  if (got < 0 && errno == EAGAIN) return;
  const auto size = static_cast<size_t>(std::max<ssize_t>(got, 0));
  const bool more_may_come = (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) == 0;
  if (size > 0 && size < wanted && more_may_come && !options_.is_opening({bytes.data(), size}))
    return;
  UniqueFd owned = std::move(silent_.extract(found).mapped().socket);
  Watch(EPOLL_CTL_DEL, socket, 0, key);
  if (options_.budget->EndSilence(socket) && size > 0) handler_(owned.Release());
}

void EpollAcceptor::CloseOldestSilent() {
  options_.budget->EndSilence(silent_.begin()->second.socket.get());
  silent_.erase(silent_.begin());
}

}  // namespace

absl::StatusOr<std::unique_ptr<Acceptor>> Acceptor::Listen(AcceptorOptions options) {
  VARVE_ASSIGN_OR_RETURN(const HostPort address, ParseHostPort(options.address));
  VARVE_ASSIGN_OR_RETURN(ListeningSockets listening, ListenOn(address.host, address.port));
  if (options.budget == nullptr) options.budget = std::make_shared<ConnectionBudget>(kOwnBudget);
  auto acceptor = std::make_unique<EpollAcceptor>(std::move(options), std::move(listening));
  VARVE_RETURN_IF_ERROR(acceptor->Open());
  return std::unique_ptr<Acceptor>(std::move(acceptor));
}

}  // namespace varve::server
