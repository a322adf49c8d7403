#include "server/net/tls/relay_pipe.h"

#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

#include "absl/strings/escaping.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "server/net/remote_address.h"

namespace varve::server {
namespace {

// For a client to read the alert of a failed handshake.
constexpr std::chrono::milliseconds kAlertTime{1000};
// For a client to take what the library wrote before it closed its socket.
constexpr std::chrono::milliseconds kFinalWriteTime{10'000};
constexpr std::chrono::milliseconds kRelayRetryTime{100};
// The most that the relay holds for a client that has not logged in and does not read.
constexpr size_t kReplyBytesBeforeLogin = 16 << 10;

std::string RandomSocketName() {
  std::array<unsigned char, 12> bytes{};
  VARVE_CHECK(RAND_bytes(bytes.data(), bytes.size()) == 1, "OpenSSL has no random numbers");
  return "varve-" +
         absl::BytesToHexString({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
}

// The socket is connected already and never listens, so nobody can reach it by that name.
bool NameSocket(int socket, const std::string& name) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  name.copy(address.sun_path + 1, name.size());
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
  return ::bind(socket, reinterpret_cast<const sockaddr*>(&address), size) == 0;
}

// How many bytes can stay in the library's socket without blocking its next write. The kernel
// charges each write with a buffer of its own, and the smallest write is an empty HTTP/2 frame.
size_t BytesThatNeverBlock(int socket) {
  constexpr size_t kChargePerWrite = 1536;
  constexpr size_t kSmallestFrame = 9;
  int room = 0;
  socklen_t size = sizeof room;
  ::getsockopt(socket, SOL_SOCKET, SO_SNDBUF, &room, &size);
  return std::min(static_cast<size_t>(room) / kChargePerWrite * kSmallestFrame,
                  kReplyBytesBeforeLogin / 8);
}

}  // namespace

RelayPipe::RelayPipe(const RelayOptions& options, UniqueFd socket, int epoll, uint64_t key,
                     std::function<void()> wake)
    : options_(options),
      epoll_(epoll),
      key_(key),
      wake_(std::move(wake)),
      address_(RemoteAddressOf(socket.get())),
      context_(options.tls != nullptr && BeginsWithTls(socket.get())
                   ? options.tls->Context(options.port)
                   : nullptr),
      client_(std::move(socket), context_.get()),
      login_deadline_(std::chrono::steady_clock::now() + options.timeout) {}

void RelayPipe::Side::Send(std::string_view bytes, bool may_wait) {
  if (may_wait) {
    waiting.append(bytes);
  } else if (!waiting.empty()) {
    socket.Write(std::exchange(waiting, {}).append(bytes));
  } else if (!bytes.empty()) {
    socket.Write(bytes);
  }
}

RelayPipe::~RelayPipe() { EndConnection(); }

void RelayPipe::EndConnection() {
  meter_.reset();  // It may refer to the connection.
  if (connection_ != nullptr) std::exchange(connection_, nullptr)->OnEnd();
  library_.reset();
  next_tick_ = Time::max();
}

void RelayPipe::NoteEvent(uint64_t key, uint32_t events) {
  const bool hung_up = (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
  if (!hung_up && (events & EPOLLIN) == 0) return;
  if (key == key_) return client_.socket.NoteReadable(hung_up);
  if (library_) library_->socket.NoteReadable(hung_up);
  if (hung_up) CloseWithin(kFinalWriteTime);
}

RelayPipe::Time RelayPipe::deadline() const {
  return std::min({end_time(), next_tick_, retry_at_});
}

void RelayPipe::TickMeter() {
  // Traffic in the other direction can make the waiting bytes urgent.
  if (!library_->waiting.empty()) Forward({});
  if (std::span<char> none; !client_.waiting.empty()) client_.Send({}, meter_->OnOutput(&none));
  const Time now = std::chrono::steady_clock::now();
  if (now >= next_tick_) {
    const RelayStep step = meter_->OnTick(!library_->socket.has_unsent());
    client_.Send(step.to_client, /*may_wait=*/false);
    library_->Send(step.to_library, /*may_wait=*/false);
    if (step.retry) retry_at_ = now + kRelayRetryTime;
    next_tick_ = Time::max();
  }
  if (meter_->paused()) retry_at_ = now + kRelayRetryTime;
  const bool needs_tick = meter_->busy() || !client_.waiting.empty() || !library_->waiting.empty();
  if (next_tick_ == Time::max() && needs_tick) next_tick_ = now + std::chrono::seconds(1);
}

RelayPipe::Time RelayPipe::end_time() const {
  const bool waits_for_login = !closing_ && (connection_ == nullptr || !connection_->admitted());
  return waits_for_login ? std::min(login_deadline_, close_deadline_) : close_deadline_;
}

void RelayPipe::CloseWithin(std::chrono::milliseconds time) {
  close_deadline_ = std::min(close_deadline_, std::chrono::steady_clock::now() + time);
}

void RelayPipe::NoteRefusal(std::string_view cause) const {
  options_.tls->NoteRefusal(options_.name, FormatHostPort(address_.host, address_.port), cause);
}

// A Unix socket reports that it is writable after every read of its peer, so EPOLLOUT is watched
// only while something waits.
bool RelayPipe::Watch(Side& side, uint64_t key) const {
  const uint32_t wanted =
      EPOLLIN | EPOLLRDHUP | EPOLLET | (side.socket.has_unsent() ? uint32_t{EPOLLOUT} : 0);
  const uint32_t before = std::exchange(side.watched, wanted);
  epoll_event event{.events = wanted, .data = {.u64 = key}};
  return before == wanted || ::epoll_ctl(epoll_, before == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD,
                                         side.socket.descriptor(), &event) == 0;
}

RelayPipe::Next RelayPipe::Pump(std::span<char> buffer) {
  retry_at_ = Time::max();
  if (const Time end = end_time(); end != Time::max() && std::chrono::steady_clock::now() >= end) {
    if (connection_ == nullptr && !closing_ && context_ != nullptr)
      NoteRefusal("the client did not complete the TLS handshake in time");
    return Dismiss();
  }
  if (connection_ != nullptr && connection_->closed()) return Dismiss();
  client_.socket.Flush();
  const Next next = Step(buffer);
  if (client_.socket.broken() || !Watch(client_, key_)) return Next::kDestroy;
  return library_ && !Watch(*library_, key_ + 1) ? Next::kDestroy : next;
}

RelayPipe::Next RelayPipe::Step(std::span<char> buffer) {
  if (closing_) return ContinueClosing(buffer);
  if (connection_ == nullptr) return Handshake();
  if (!library_ && connection_->ReadyToServe() && !ConnectLibrary()) return Next::kDestroy;
  const bool more_from_client = MoveFromClient(buffer);
  if (!library_) {
    if (more_from_client || connection_->ReadyToServe()) return Next::kAgain;
    return client_.socket.ended() ? Next::kDestroy : Next::kWait;
  }
  const bool more_to_client = MoveToClient(buffer);
  if (meter_ != nullptr) TickMeter();
  if (meter_ != nullptr && meter_->failed()) return BeginClosing(meter_->Farewell());
  if (library_->socket.ended() && !client_.socket.has_unsent()) return BeginClosing();
  if (!connection_->admitted() && connection_->Spent())
    return BeginClosing(connection_->Farewell());
  return more_from_client || more_to_client ? Next::kAgain : Next::kWait;
}

RelayPipe::Next RelayPipe::Handshake() {
  const absl::StatusOr<bool> complete = client_.socket.Handshake();
  if (!complete.ok()) {
    if (ReasonOf(complete.status()) != Reason::CANCELLED) NoteRefusal(MessageOf(complete.status()));
    return BeginClosing();
  }
  if (!*complete) return client_.socket.readable() ? Next::kAgain : Next::kWait;
  RelayClient client{.address = address_, .socket_name = RandomSocketName()};
  if (const SSL* session = client_.socket.session()) {
    client.tls = true;
    client.has_certificate = SSL_get0_peer_certificate(session) != nullptr;
    client.certificate_user = CertificateUser(session);
  }
  connection_ = options_.connect(std::move(client), wake_);
  if (options_.meter) meter_ = options_.meter(connection_->client(), wake_);
  return Next::kAgain;
}

bool RelayPipe::ConnectLibrary() {
  std::array<int, 2> ends{};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0)
    return false;
  UniqueFd theirs(ends[1]);
  library_.emplace(UniqueFd(ends[0]), nullptr);
  if (!NameSocket(ends[0], connection_->client().socket_name)) return false;
  if (options_.port == TlsPort::kGrpc) library_->socket.RemoveLazily(BytesThatNeverBlock(ends[1]));
  if (!opening_.empty()) library_->socket.Write(std::exchange(opening_, {}));
  connection_->Serve(std::move(theirs));
  return true;
}

void RelayPipe::Forward(std::string_view bytes) {
  const bool may_wait = meter_ != nullptr && meter_->OnInput(bytes) && admitted_;
  if (meter_ != nullptr && meter_->failed()) return;
  if (!library_)
    opening_.append(bytes);
  else
    library_->Send(bytes, may_wait);
}

bool RelayPipe::MoveBeforeLogin(std::span<char> buffer) {
  buffer = buffer.first(std::min(buffer.size(), connection_->Allowance()));
  // A client that does not read its answers must not pile them up.
  const auto may_read = [this] {
    return connection_->Allowance() > 0 && client_.socket.readable() &&
           !client_.socket.has_unsent();
  };
  const RelayStep step =
      connection_->Pass({buffer.data(), may_read() ? client_.socket.Read(buffer) : 0});
  Forward(step.to_library);
  client_.Send(step.to_client, /*may_wait=*/false);
  const Time now = std::chrono::steady_clock::now();
  if (step.retry) retry_at_ = now + kRelayRetryTime;
  if (step.restarts_timeout) login_deadline_ = now + options_.timeout;
  return may_read();
}

bool RelayPipe::MoveFromClient(std::span<char> buffer) {
  if (library_) library_->socket.Flush();
  if (told_library_of_end_ || (library_ && library_->socket.has_unsent())) return false;
  if (!admitted_ && connection_->admitted()) {
    admitted_ = true;
    Forward(connection_->PassAll());
  }
  if (admitted_ && meter_ != nullptr && client_.socket.readable() && !client_.socket.hung_up()) {
    buffer = buffer.first(std::min(buffer.size(), meter_->Allowance()));
    if (buffer.empty()) return false;
  }
  if (admitted_ && client_.socket.readable()) Forward({buffer.data(), client_.socket.Read(buffer)});
  const bool more = admitted_ ? client_.socket.readable() : MoveBeforeLogin(buffer);
  if (!library_) return more;
  if (library_->socket.has_unsent()) return false;
  if (client_.socket.ended()) {
    told_library_of_end_ = true;
    ::shutdown(library_->socket.descriptor(), SHUT_WR);
  }
  return more;
}

bool RelayPipe::MoveToClient(std::span<char> buffer) {
  if (client_.socket.has_unsent() || !library_->socket.readable()) return false;
  if (!admitted_) buffer = buffer.first(std::min(buffer.size(), kReplyBytesBeforeLogin));
  if (const size_t size = library_->socket.Read(buffer); size > 0) {
    buffer = buffer.first(size);
    const bool may_wait = meter_ != nullptr && meter_->OnOutput(&buffer) && admitted_;
    const std::string_view bytes(buffer.data(), buffer.size());
    client_.Send(bytes, may_wait);
    if (!admitted_) {
      connection_->OnReply(bytes);
      return true;
    }
  }
  return !client_.socket.has_unsent() && library_->socket.readable();
}

RelayPipe::Next RelayPipe::Dismiss() {
  if (connection_ == nullptr) return Next::kDestroy;
  std::string farewell;
  if (!admitted_) farewell = connection_->Farewell();
  if (admitted_ && meter_ != nullptr) farewell = meter_->Farewell();
  return farewell.empty() ? Next::kDestroy : BeginClosing(farewell);
}

RelayPipe::Next RelayPipe::BeginClosing(std::string_view farewell) {
  closing_ = true;
  CloseWithin(connection_ != nullptr ? options_.linger : kAlertTime);
  if (!farewell.empty()) client_.socket.Write(farewell);
  EndConnection();
  client_.socket.WriteCloseNotify();
  return Next::kAgain;
}

RelayPipe::Next RelayPipe::ContinueClosing(std::span<char> buffer) {
  if (client_.socket.has_unsent()) return Next::kWait;
  if (!std::exchange(told_client_of_end_, true)) ::shutdown(client_.socket.descriptor(), SHUT_WR);
  client_.socket.Discard(buffer);
  if (client_.socket.ended()) return Next::kDestroy;
  return client_.socket.readable() ? Next::kAgain : Next::kWait;
}

}  // namespace varve::server
