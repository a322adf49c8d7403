// Direct connections between brokers: names and bad frames. What
// raft::Transport promises is in peer_transport_test.cc, and calls are in peer_door_test.cc.
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <string>
#include <vector>

#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "server/listeners/peer/direct_codec.h"
#include "server/net/streams/link_opening.h"
#include "tests/server/listeners/peer/peer_node.h"
#include "tests/server/listeners/peer/unhelpful_sockets.h"

namespace varve::server {
namespace {

std::string JoinedPieces(const std::vector<SharedBytes>& pieces) {
  std::string bytes;
  for (const SharedBytes& piece : pieces) bytes.append(piece.view());
  return bytes;
}

std::string FrameHeaderOf(LinkFrameType type, size_t payload_bytes) {
  std::string header = JoinedPieces(EncodeLinkFrame(type, {}));
  StoreLittle(header.data() + 4, static_cast<uint32_t>(payload_bytes));
  return header;
}

// Sends `bytes` to the node's port, and returns the frames that come back until it closes.
std::vector<LinkFrame> FramesInReplyTo(const PeerNode& node, const std::string& bytes) {
  const UniqueFd socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const sockaddr_in address = LoopbackAddress(node.door->port());
  EXPECT_EQ(::connect(socket.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address),
            0);
  EXPECT_GT(::send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL), 0);
  LinkFrameReader reader;
  std::vector<LinkFrame> frames;
  for (;;) {
    if (std::optional<LinkFrame> frame = reader.Next(kMaxOpeningFrameBytes).value()) {
      frames.push_back(*std::move(frame));
      continue;
    }
    const std::span<char> space = reader.Space();
    const ssize_t got = ::recv(socket.get(), space.data(), space.size(), 0);
    if (got <= 0) return frames;
    reader.Commit(static_cast<size_t>(got));
  }
}

class DirectLinkTest : public ::testing::Test {
 protected:
  static constexpr NodeId kCaller{1};
  static constexpr NodeId kCallee{2};
  static constexpr raft::Lane kBulk = raft::Lane::kBulk;

  void SetUp() override { callee_.transport->SetPeers({{kCaller, caller_.address()}}); }

  void ExpectPacketArrives(const std::string& text) {
    caller_.transport->Send(kCallee, kBulk, {text, {}});
    EXPECT_TRUE(callee_.listener.Wait({kCaller, kBulk}, [&](const RecordingListener::Seen& seen) {
      return !seen.packets.empty() && seen.packets.back().view() == text;
    }));
  }
  Reason RefusalOf(const std::string& bytes) {
    const std::vector<LinkFrame> frames = FramesInReplyTo(callee_, bytes);
    return frames.empty() ? Reason::OK : ReasonOf(UnexpectedFrame(frames.back()));
  }

  const std::string opening_ =
      JoinedPieces(EncodePacketOpening({ClusterOf(7), kCaller, kCallee, 1, kBulk}));
  PeerNode caller_{1, ClusterOf(7)};
  PeerNode callee_{2, ClusterOf(7)};
};

TEST_F(DirectLinkTest, ANameIsResolvedAndAMalformedAddressIsReported) {
  caller_.transport->SetPeers(
      {{kCallee, StrCat("localhost:", callee_.door->port())}, {NodeId(3), "no port"}});
  ASSERT_TRUE(caller_.WaitForReport(kCallee, kBulk, Reason::OK));
  ExpectPacketArrives("by name");
  ASSERT_TRUE(caller_.WaitForReport(NodeId(3), kBulk, Reason::UNAVAILABLE));
  EXPECT_EQ(caller_.listener.Of({NodeId(3), kBulk}).refused, 0);
}

TEST_F(DirectLinkTest, ABadOpeningIsRefusedWithItsCause) {
  std::string newer = opening_;
  newer[kLinkHeaderBytes] = 2;
  EXPECT_EQ(RefusalOf(newer), Reason::UNSUPPORTED_FEATURE);
  EXPECT_EQ(RefusalOf(JoinedPieces(EncodeLinkFrame(LinkFrameType::kOpenBulk, "\1"))),
            Reason::INVALID_REQUEST);
  EXPECT_EQ(RefusalOf(JoinedPieces(EncodeLinkFrame(LinkFrameType::kPacket, "too early"))),
            Reason::INVALID_REQUEST);
  for (const PeerHandshake& refused : {PeerHandshake{ClusterOf(7), kCallee, kCallee, 1, kBulk},
                                       PeerHandshake{ClusterOf(7), kCaller, NodeId(3), 1, kBulk}})
    EXPECT_EQ(RefusalOf(JoinedPieces(EncodePacketOpening(refused))), Reason::PEER_REFUSED);
  EXPECT_EQ(RefusalOf(opening_ + opening_), Reason::INVALID_REQUEST);
  EXPECT_EQ(RefusalOf(JoinedPieces(EncodeCallsOpening()) +
                      JoinedPieces(EncodeLinkFrame(LinkFrameType::kPacket, "not a call"))),
            Reason::INVALID_REQUEST);
  EXPECT_TRUE(callee_.listener.Of({kCaller, kBulk}).packets.empty());
}

TEST_F(DirectLinkTest, AFrameAboveTheLimitEndsTheConnectionUnread) {
  const auto last_error = [&](const std::string& before, LinkFrameType type, size_t limit) {
    return RefusalOf(before + FrameHeaderOf(type, limit + 1));
  };
  EXPECT_EQ(last_error("", LinkFrameType::kOpenBulk, kMaxOpeningFrameBytes),
            Reason::REQUEST_TOO_LARGE);
  EXPECT_EQ(last_error(opening_, LinkFrameType::kPacket, limits::kMaxPeerMessageBytes),
            Reason::REQUEST_TOO_LARGE);
  EXPECT_EQ(
      last_error(JoinedPieces(EncodeCallsOpening()), LinkFrameType::kCall, kMaxDirectCallBytes),
      Reason::REQUEST_TOO_LARGE);
}

TEST(LinkOpeningTest, OnlyTheMagicOrTheProtocolListMakesAConnectionDirect) {
  EXPECT_FALSE(IsWholeLinkOpening("V"));
  EXPECT_TRUE(IsWholeLinkOpening("P"));
  EXPECT_FALSE(ClassifyLinkOpening("PRI * HTTP/2.0"));
  EXPECT_EQ(ClassifyLinkOpening("V\2")->link_class, LinkClass::kBulk);
  const std::string header = {0x16, 3, 1, 0, 20};
  const std::string list(LinkProtocolList(LinkClass::kBulk));
  const std::string hello = header + std::string{0, 16, 0, 16, 0, 14} + list;
  EXPECT_FALSE(IsWholeLinkOpening(hello.substr(0, hello.size() - 1)));
  EXPECT_TRUE(IsWholeLinkOpening(hello));
  EXPECT_TRUE(ClassifyLinkOpening(hello)->tls);
  EXPECT_FALSE(ClassifyLinkOpening(header + std::string{0, 0, 0, 16, 0, 0} + list))
      << "a host name";
}

TEST(DirectCodecTest, AnErrorKeepsItsReasonAndDetailsAndFitsAnOpeningFrame) {
  absl::Status error = MakeErrorText(Reason::NOT_LEADER, std::string(100'000, 'x'));
  SetErrorDetail("huge", std::string(100'000, 'y'), &error);
  SetErrorDetail("leader_address", "host-3:9641", &error);
  const absl::Status decoded = DecodeDirectError(EncodeDirectError(error));
  EXPECT_EQ(ReasonOf(decoded), Reason::NOT_LEADER);
  EXPECT_EQ(ErrorDetail("leader_address", decoded), "host-3:9641");
}

}  // namespace
}  // namespace varve::server
