#include "server/net/tls/relay.h"

#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <condition_variable>
#include <mutex>
#include <set>
#include <system_error>
#include <thread>
#include <unordered_map>
#include <vector>

#include "common/base/error.h"
#include "server/net/tls/relay_pipe.h"

namespace varve::server {
namespace {

constexpr size_t kRelayBufferBytes = 128 << 10;
constexpr uint64_t kMailboxKey = 0;

// What other threads leave for a RelayThread. Connections may keep it after the thread has ended.
class RelayMailbox {
 public:
  struct Mail {
    std::vector<UniqueFd> sockets;
    std::vector<uint64_t> keys;  // of pipes to pump
    bool stop = false;
  };

  [[nodiscard]] int descriptor() const { return event_.get(); }
  template <class Change>
  void Post(Change change) {
    const std::lock_guard lock(mutex_);
    change(mail_);
    ::eventfd_write(event_.get(), 1);
  }
  Mail Take() {
    const std::lock_guard lock(mutex_);
    eventfd_t count = 0;
    ::eventfd_read(event_.get(), &count);
    return std::exchange(mail_, {});
  }

 private:
  const UniqueFd event_{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  std::mutex mutex_;
  Mail mail_;
};

class RelayThread {
 public:
  // `on_end` runs on the thread for each socket that Add has taken, unless the thread is stopped.
  RelayThread(const RelayOptions& options, std::function<void()> on_end)
      : options_(options), on_end_(std::move(on_end)) {}
  ~RelayThread() {
    if (!thread_.joinable()) return;
    mailbox_->Post([](RelayMailbox::Mail& mail) { mail.stop = true; });
    thread_.join();
  }

  bool Start() {
    epoll_event event{.events = EPOLLIN, .data = {.u64 = kMailboxKey}};
    if (::epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, mailbox_->descriptor(), &event) != 0) return false;
    thread_ = std::thread([this] { Run(); });
    return true;
  }
  void Add(UniqueFd socket) {
    mailbox_->Post([&](RelayMailbox::Mail& mail) { mail.sockets.push_back(std::move(socket)); });
  }

 private:
  struct Entry {
    std::unique_ptr<RelayPipe> pipe;
    RelayPipe::Time deadline = RelayPipe::Time::max();  // as it stands in deadlines_
    bool ready = false;                                 // its key is in ready_
  };

  void Run();
  [[nodiscard]] int MillisecondsToWait() const;
  // False when the thread must stop.
  bool ReadMail();
  // Returns null if the pipe is gone.
  RelayPipe* MarkReady(uint64_t key);
  void Pump(uint64_t key);

  const RelayOptions& options_;
  const std::function<void()> on_end_;
  const std::shared_ptr<RelayMailbox> mailbox_ = std::make_shared<RelayMailbox>();
  const UniqueFd epoll_{::epoll_create1(EPOLL_CLOEXEC)};
  std::thread thread_;
  // The thread owns the rest.
  std::vector<char> buffer_ = std::vector<char>(kRelayBufferBytes);
  std::unordered_map<uint64_t, Entry> pipes_;
  std::set<std::pair<RelayPipe::Time, uint64_t>> deadlines_;
  std::vector<uint64_t> ready_;
  uint64_t last_key_ = kMailboxKey;
};

void RelayThread::Run() {
  ::pthread_setname_np(::pthread_self(), StrCat("relay-", options_.name).substr(0, 15).c_str());
  std::array<epoll_event, 128> events{};
  std::vector<uint64_t> turn;
  for (bool running = true; running;) {
    const int count = ::epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()),
                                   MillisecondsToWait());
    for (const epoll_event& event :
         std::span(events).first(static_cast<size_t>(std::max(count, 0)))) {
      const uint64_t key = event.data.u64;
      if (key == kMailboxKey)
        running = ReadMail();
      else if (RelayPipe* pipe = MarkReady(key - key % 2))
        pipe->NoteEvent(key, event.events);
    }
    const RelayPipe::Time now = std::chrono::steady_clock::now();
    for (auto at = deadlines_.begin(); at != deadlines_.end() && at->first <= now; ++at)
      MarkReady(at->second);
    turn.swap(ready_);
    for (const uint64_t key : turn) Pump(key);
    turn.clear();
  }
  pipes_.clear();
}

int RelayThread::MillisecondsToWait() const {
  if (!ready_.empty()) return 0;
  if (deadlines_.empty()) return -1;
  const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadlines_.begin()->first -
                                                                 std::chrono::steady_clock::now());
  return static_cast<int>(std::max<int64_t>(left.count(), 0));
}

bool RelayThread::ReadMail() {
  RelayMailbox::Mail mail = mailbox_->Take();
  for (UniqueFd& socket : mail.sockets) {
    const uint64_t key = last_key_ += 2;
    pipes_[key].pipe = std::make_unique<RelayPipe>(
        options_, std::move(socket), epoll_.get(), key, [mailbox = mailbox_, key] {
          mailbox->Post([key](RelayMailbox::Mail& next) { next.keys.push_back(key); });
        });
    MarkReady(key);
  }
  for (const uint64_t key : mail.keys) MarkReady(key);
  return !mail.stop;
}

RelayPipe* RelayThread::MarkReady(uint64_t key) {
  const auto found = pipes_.find(key);
  if (found == pipes_.end()) return nullptr;
  if (!std::exchange(found->second.ready, true)) ready_.push_back(key);
  return found->second.pipe.get();
}

void RelayThread::Pump(uint64_t key) {
  Entry& entry = pipes_.at(key);
  entry.ready = false;
  const RelayPipe::Next next = entry.pipe->Pump(buffer_);
  if (next == RelayPipe::Next::kDestroy) {
    deadlines_.erase({entry.deadline, key});
    pipes_.erase(key);
    return on_end_();
  }
  if (const RelayPipe::Time deadline = entry.pipe->deadline(); deadline != entry.deadline) {
    deadlines_.erase({std::exchange(entry.deadline, deadline), key});
    if (deadline != RelayPipe::Time::max()) deadlines_.emplace(deadline, key);
  }
  if (next == RelayPipe::Next::kAgain) MarkReady(key);
}

class ThreadedRelay final : public Relay {
 public:
  explicit ThreadedRelay(RelayOptions options) : options_(std::move(options)) {}

  absl::Status StartThreads() {
    while (threads_.size() < std::max<size_t>(options_.threads, 1)) {
      threads_.push_back(std::make_unique<RelayThread>(options_, [this] {
        const std::lock_guard lock(mutex_);
        if (--open_ == 0) empty_.notify_all();
      }));
      if (!threads_.back()->Start())
        return MakeError(Reason::OVERLOADED, "the ", options_.name,
                         " listener cannot start: ", std::generic_category().message(errno));
    }
    return absl::OkStatus();
  }
  void Add(UniqueFd socket) override {
    const std::lock_guard lock(mutex_);
    ++open_;
    threads_[added_++ % threads_.size()]->Add(std::move(socket));
  }
  void AwaitEmpty(std::chrono::nanoseconds patience) override {
    std::unique_lock lock(mutex_);
    empty_.wait_for(lock, patience, [this] { return open_ == 0; });
  }

 private:
  const RelayOptions options_;
  std::mutex mutex_;  // guards the two counts
  std::condition_variable empty_;
  size_t open_ = 0;
  size_t added_ = 0;
  std::vector<std::unique_ptr<RelayThread>> threads_;  // last, so that they end first
};

}  // namespace

absl::StatusOr<std::unique_ptr<Relay>> Relay::Start(RelayOptions options) {
  auto relay = std::make_unique<ThreadedRelay>(std::move(options));
  VARVE_RETURN_IF_ERROR(relay->StartThreads());
  return std::unique_ptr<Relay>(std::move(relay));
}

}  // namespace varve::server
