#include "server/cluster/peer_address_book.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace varve::server {
namespace {

class PeerAddressBookTest : public testing::Test {
 protected:
  static constexpr NodeId kPeer{2};
  static std::vector<BrokerInfo> At(const std::string& address) {
    return {{kPeer, {}, "", address}};
  }
  std::string AfterRetry(bool reachable) {
    book_.RetryUnreachable(reachable ? std::vector<NodeId>{} : std::vector{kPeer});
    return book_.Addresses().at(kPeer);
  }
  PeerAddressBook book_;
};

TEST_F(PeerAddressBookTest, TriesEverySourceWhileUnreachableAndKeepsWhatWorks) {
  book_.SetSeeds(At("seed:1"));
  book_.SetMetadata(At("old:1"));
  EXPECT_EQ(AfterRetry(false), "old:1") << "a new address gets a whole interval";
  EXPECT_EQ(AfterRetry(false), "seed:1");
  // The controller still names the old address, which must neither win nor displace the seed.
  book_.SetIntroduced(At("old:1"));
  EXPECT_EQ(AfterRetry(true), "seed:1");
  EXPECT_EQ(AfterRetry(false), "old:1");
  EXPECT_EQ(AfterRetry(false), "seed:1");
  book_.SetMetadata(At("new:1"));
  EXPECT_EQ(book_.Addresses().at(kPeer), "new:1");
}

TEST_F(PeerAddressBookTest, TheNodesOwnWordWinsOverMetadataThatIsBeingReplayed) {
  book_.SetMetadata(At("old:1"));
  book_.NoteAnnounced(kPeer, "new:1");
  book_.SetMetadata(At("older:1"));
  EXPECT_EQ(AfterRetry(true), "new:1");
  EXPECT_EQ(AfterRetry(false), "older:1");
}

TEST_F(PeerAddressBookTest, ASeedThatLeftTheClusterIsNoPeer) {
  book_.SetSeeds(At("seed:1"));
  book_.SetMetadata(At("seed:1"));
  book_.NoteAnnounced(kPeer, "seed:1");
  book_.SetMetadata({});
  EXPECT_TRUE(book_.Addresses().empty());
}

}  // namespace
}  // namespace varve::server
