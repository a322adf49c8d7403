#include "server/listeners/grpc/transport/stalled_connections.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "server/listeners/grpc/client_address.h"
#include "server/net/listening_socket.h"
#include "tests/support/recorded_events.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

// One real connection on loopback, watched on a simulated clock.
class StalledConnectionsTest : public testing::Test {
 protected:
  using Reasons = std::vector<std::string>;
  enum class Host : uint8_t { kAnswers, kSilent };

  void SetUp() override {
    const UniqueFd listener(::socket(AF_INET, SOCK_STREAM, 0));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    auto* const generic = reinterpret_cast<sockaddr*>(&address);
    socklen_t size = sizeof(address);
    ASSERT_EQ(::bind(listener.get(), generic, size), 0);
    ASSERT_EQ(::listen(listener.get(), 1), 0);
    ASSERT_EQ(::getsockname(listener.get(), generic, &size), 0);
    ASSERT_EQ(::connect(client_.get(), generic, size), 0);
    server_ = UniqueFd(::accept(listener.get(), nullptr, nullptr));
    ASSERT_TRUE(budget_->Admit(budget_->AddListener("grpc"), server_.get()));
    ClientSpeaks();
    if (ReadTraffic().received_bytes == 0) GTEST_SKIP() << "this kernel reports no byte counts";
    watcher_->Watch(scheduler_.clock(), *timers_);
  }

  AcceptedSocket::Traffic ReadTraffic() {
    return budget_->Sockets().at(0).ReadTraffic().value_or(AcceptedSocket::Traffic{});
  }
  void ClientSpeaks() {
    char byte = 0;
    ASSERT_EQ(::send(client_.get(), &byte, 1, MSG_NOSIGNAL), 1);
    ASSERT_EQ(::recv(server_.get(), &byte, 1, 0), 1);
  }
  // TCP's own probes follow the real clock, so a byte that the host acknowledges stands in for one.
  void Probe() {
    const uint64_t before = ReadTraffic().sent_bytes;
    if (::send(server_.get(), "p", 1, MSG_NOSIGNAL) != 1) return;  // The connection was reset.
    char byte = 0;
    ASSERT_EQ(::recv(client_.get(), &byte, 1, 0), 1);
    const int yes = 1;
    ::setsockopt(client_.get(), IPPROTO_TCP, TCP_QUICKACK, &yes, sizeof(yes));
    while (ReadTraffic().sent_bytes == before) std::this_thread::yield();
  }
  // Returns the reasons of all resets so far.
  Reasons ResetsAfter(int seconds, Host host = Host::kAnswers) {
    for (int second = 0; second < seconds; ++second) {
      if (host == Host::kAnswers && second % 20 == 0) Probe();
      scheduler_.RunFor(kSecond);
    }
    Reasons reasons;
    for (const Event& event : events_.Named("grpc_connection_closed"))
      reasons.push_back(event.reason);
    return reasons;
  }

  UniqueFd client_{::socket(AF_INET, SOCK_STREAM, 0)};
  UniqueFd server_;
  std::set<std::string> busy_;
  std::function<std::set<std::string>()> busy_clients_ = [this] { return busy_; };
  RecordedEvents events_;
  SimScheduler scheduler_{1};
  const std::unique_ptr<Executor> timers_ = scheduler_.NewExecutor("timers");
  const std::shared_ptr<ConnectionBudget> budget_ = std::make_shared<ConnectionBudget>(1);
  std::unique_ptr<StalledConnections> watcher_ = std::make_unique<StalledConnections>(
      budget_, "grpc", [this] { return busy_clients_(); },
      std::make_shared<ClosedConnections>(scheduler_.clock(), events_));
};

TEST_F(StalledConnectionsTest, ASilentClientWithACallIsResetWithin45Seconds) {
  busy_ = {ReadTraffic().address};
  EXPECT_EQ(ResetsAfter(41), Reasons{});
  EXPECT_EQ(ResetsAfter(5), Reasons{"the client has answered no ping for 20 s"});
  char byte = 0;
  EXPECT_EQ(::send(server_.get(), &byte, 1, MSG_NOSIGNAL), -1);
}

TEST_F(StalledConnectionsTest, AClientWithoutCallsHasTenMinutesForEachAnswer) {
  EXPECT_EQ(ResetsAfter(601), Reasons{});
  ClientSpeaks();
  EXPECT_EQ(ResetsAfter(600), Reasons{});
  EXPECT_EQ(ResetsAfter(5),
            Reasons{"the client has made no call and answered no ping for 10 minutes"});
}

TEST_F(StalledConnectionsTest, ACallThatBeginsDuringACheckEndsTheSilence) {
  EXPECT_EQ(ResetsAfter(101), Reasons{});
  busy_clients_ = [this] {
    ClientSpeaks();
    busy_ = {ReadTraffic().address};
    return busy_;
  };
  EXPECT_EQ(ResetsAfter(5), Reasons{});
  EXPECT_EQ(busy_.size(), 1U);
}

TEST_F(StalledConnectionsTest, ACallFromTheSamePortOfAnotherHostDoesNotCount) {
  const std::string address = ReadTraffic().address;
  busy_ = {"10.0.0.1" + address.substr(address.rfind(':'))};
  EXPECT_EQ(ResetsAfter(300), Reasons{});
}

TEST_F(StalledConnectionsTest, ADeadHostLosesAConnectionWithoutCallsWithin45Seconds) {
  EXPECT_EQ(ResetsAfter(101), Reasons{});
  EXPECT_EQ(ResetsAfter(40, Host::kSilent), Reasons{});
  EXPECT_EQ(ResetsAfter(5, Host::kSilent), Reasons{"the client's host has sent nothing for 40 s"});
}

TEST_F(StalledConnectionsTest, ShortOutagesOfTheNetworkDoNotAddUp) {
  for (int outage = 0; outage < 5; ++outage) {
    EXPECT_EQ(ResetsAfter(1), Reasons{});
    EXPECT_EQ(ResetsAfter(35, Host::kSilent), Reasons{});
  }
}

TEST_F(StalledConnectionsTest, TheChecksEndWithTheObject) {
  busy_ = {ReadTraffic().address};
  watcher_.reset();
  EXPECT_EQ(ResetsAfter(1000), Reasons{});
}

TEST(AddressOfPeerTest, SpellsAnAddressAsTheSocketDoes) {
  const auto spelled = [](std::string_view peer) {
    const HostPort address = AddressOfPeer(peer);
    return FormatHostPort(address.host, address.port);
  };
  EXPECT_EQ(spelled("ipv4:10.0.0.1:4711"), "10.0.0.1:4711");
  EXPECT_EQ(spelled("ipv6:%5B::1%5D:4711"), "[::1]:4711");
  EXPECT_EQ(spelled("ipv6:[fd00::2]:4711"), "[fd00::2]:4711");
  EXPECT_EQ(spelled("ipv6:%5Bfe80::1%252%5D:4711"), "[fe80::1]:4711");
  for (const char* other : {"", "unknown", "unix:/run/a:1", "ipv6:%", "ipv4:10.0.0.1"})
    EXPECT_EQ(AddressOfPeer(other).host, "") << other;
}

}  // namespace
}  // namespace varve::server
