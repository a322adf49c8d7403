#include "server/net/acceptor.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <condition_variable>
#include <deque>
#include <mutex>

#include "server/net/listening_socket.h"

namespace varve::server {
namespace {

// Invalid if the connection is refused.
UniqueFd DialLoopback(int port, int family = AF_INET) {
  UniqueFd socket(::socket(family, SOCK_STREAM, 0));
  sockaddr_in four{.sin_family = AF_INET, .sin_port = htons(static_cast<uint16_t>(port))};
  four.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  sockaddr_in6 six{.sin6_family = AF_INET6, .sin6_port = four.sin_port};
  six.sin6_addr = in6addr_loopback;
  const int result = family == AF_INET
                         ? ::connect(socket.get(), reinterpret_cast<sockaddr*>(&four), sizeof(four))
                         : ::connect(socket.get(), reinterpret_cast<sockaddr*>(&six), sizeof(six));
  return result == 0 ? std::move(socket) : UniqueFd();
}

UniqueFd DialAndSpeak(int port) {
  UniqueFd socket = DialLoopback(port);
  ::send(socket.get(), "x", 1, MSG_NOSIGNAL);
  return socket;
}

// Blocks until the server closes the connection or sends something.
bool IsClosedByServer(const UniqueFd& socket) {
  char byte = 0;
  return ::recv(socket.get(), &byte, 1, 0) <= 0;
}

class AcceptorTest : public testing::Test {
 protected:
  int Open(AcceptorOptions options = {.opening_timeout = std::chrono::hours(1)}) {
    if (options.address.empty()) options.address = "127.0.0.1:0";
    options.budget = budget_;
    acceptors_.push_back(Acceptor::Listen(std::move(options)).value());
    acceptors_.back()->Start([this](int socket) {
      const std::lock_guard lock(mutex_);
      handed_.emplace_back(socket);
      changed_.notify_all();
    });
    return acceptors_.back()->port();
  }
  UniqueFd AwaitHanded() {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return !handed_.empty(); });
    UniqueFd socket = std::move(handed_.front());
    handed_.pop_front();
    return socket;
  }

  std::shared_ptr<ConnectionBudget> budget_ = std::make_shared<ConnectionBudget>(2);
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<UniqueFd> handed_;
  std::deque<std::unique_ptr<Acceptor>> acceptors_;
};

TEST_F(AcceptorTest, RefusesBeyondASharedBudgetUntilAConnectionIsClosed) {
  const int one = Open(), other = Open();
  const UniqueFd a = DialAndSpeak(one), b = DialAndSpeak(other);
  UniqueFd first = AwaitHanded();
  const UniqueFd second = AwaitHanded();
  char byte = 0;
  EXPECT_EQ(::recv(first.get(), &byte, 1, 0), 1) << "the opening is left unread";
  EXPECT_TRUE(IsClosedByServer(DialAndSpeak(one)));
  EXPECT_TRUE(budget_->Report()[0].full);
  EXPECT_EQ(budget_->Report()[0].refused, 1U);
  EXPECT_EQ(budget_->Report()[1].open, 1U);

  first = UniqueFd();
  const UniqueFd same_number(::socket(AF_INET, SOCK_STREAM, 0));
  while (budget_->Report()[0].full) {
  }
  const UniqueFd c = DialAndSpeak(one);
  EXPECT_TRUE(AwaitHanded().valid());
}

TEST_F(AcceptorTest, SilentConnectionsOfAnyListenerGiveWayToNewOnes) {
  const int one = Open(), other = Open();
  const UniqueFd a = DialLoopback(one), b = DialLoopback(one), c = DialLoopback(one);
  EXPECT_TRUE(IsClosedByServer(a));
  EXPECT_FALSE(budget_->Report()[0].full);
  const UniqueFd speaking = DialAndSpeak(other);
  EXPECT_TRUE(AwaitHanded().valid());
  EXPECT_TRUE(IsClosedByServer(b));
}

TEST_F(AcceptorTest, AFinishedConnectionIsReplacedBeforeTheOldest) {
  const int port = Open({.replace_oldest = true});
  const UniqueFd a = DialAndSpeak(port), oldest = AwaitHanded();
  const UniqueFd b = DialAndSpeak(port), finished = AwaitHanded();
  ::shutdown(finished.get(), SHUT_WR);
  const UniqueFd c = DialAndSpeak(port), third = AwaitHanded();
  EXPECT_EQ(::send(oldest.get(), "x", 1, MSG_NOSIGNAL), 1);
  EXPECT_EQ(budget_->Report()[0].refused, 0U);

  const UniqueFd d = DialAndSpeak(port), fourth = AwaitHanded();
  EXPECT_EQ(::send(oldest.get(), "x", 1, MSG_NOSIGNAL), -1);
  EXPECT_EQ(budget_->Report()[0].refused, 1U);
}

TEST_F(AcceptorTest, SilentConnectionsAreClosedInTimeAndAtTheStop) {
  EXPECT_TRUE(
      IsClosedByServer(DialLoopback(Open({.opening_timeout = std::chrono::milliseconds(1)}))));
  const UniqueFd silent = DialLoopback(Open());
  acceptors_.back()->Stop();
  EXPECT_TRUE(IsClosedByServer(silent));
}

TEST_F(AcceptorTest, TheIpv4WildcardDoesNotListenOnIpv6) {
  auto taken = ListenOn("::1", 0);
  if (!taken.ok()) GTEST_SKIP() << "this machine has no IPv6: " << taken.status();
  const int four = Open({.address = "0.0.0.0:0"});
  EXPECT_TRUE(DialLoopback(four).valid());
  EXPECT_TRUE(ProbeAddress("::1", four).ok());
  const int both = Open({.address = "[::]:0"});
  EXPECT_TRUE(DialLoopback(both).valid());
  EXPECT_TRUE(DialLoopback(both, AF_INET6).valid());
}

}  // namespace
}  // namespace varve::server
