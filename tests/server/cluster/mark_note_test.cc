// Notes of marks: what is written is read back, and nothing else is believed.
#include "server/cluster/mark_note.h"

#include <gtest/gtest.h>

#include "common/base/error.h"
#include "raft/shell/packet.h"

namespace varve::server {
namespace {

storage::PeerMark Mark(uint32_t node, uint8_t id, uint64_t epoch) {
  storage::PeerMark mark;
  mark.node = NodeId{node};
  mark.directory.bytes[3] = id;
  mark.process_epoch = epoch;
  mark.incarnation = epoch * 1'000;
  mark.durable = CommitSequence{epoch + 50};
  return mark;
}

TEST(MarkNoteTest, IsReadBackAsItWasWritten) {
  for (const bool recovered : {false, true}) {
    MarkNote note;
    note.said.now = Mark(1, 9, 4);
    if (recovered) note.said.recovered = Mark(1, 9, 3);
    note.said.settled_epoch = 2;
    note.remembered = Mark(2, 8, 7);
    const std::string bytes = EncodeMarkNote(note);
    EXPECT_LE(bytes.size(), raft::kMaxNoteBytes);
    const auto read = DecodeMarkNote(bytes, NodeId{1}, NodeId{2});
    ASSERT_TRUE(read.ok()) << read.status();
    EXPECT_EQ(read->said.now, note.said.now);
    EXPECT_EQ(read->said.recovered, note.said.recovered);
    EXPECT_EQ(read->said.settled_epoch, 2u);
    EXPECT_EQ(read->remembered, note.remembered);
    // The level, the address and the reports may be missing.
    constexpr size_t kOptionalBytes = 11;
    for (size_t at = 0; at < bytes.size() - kOptionalBytes; ++at) {
      const auto cut = DecodeMarkNote(std::string_view(bytes).substr(0, at), NodeId{1}, NodeId{2});
      EXPECT_EQ(ReasonOf(cut.status()), Reason::DATA_LOSS) << at;
    }
  }
}

TEST(MarkNoteTest, AnotherVersionAndAFlagThatIsNoneAreRefused) {
  std::string bytes = EncodeMarkNote({});
  bytes[0] = 2;
  EXPECT_FALSE(DecodeMarkNote(bytes, NodeId{1}, NodeId{2}).ok());
  bytes[0] = 1;
  bytes[1] = 2;
  EXPECT_FALSE(DecodeMarkNote(bytes, NodeId{1}, NodeId{2}).ok());
}

TEST(MarkNoteTest, LevelAndAddressAreReadBack) {
  MarkNote note;
  note.max_feature_level = 7;
  note.peer_address = std::string(295, 'h') + ":9641";
  const std::string bytes = EncodeMarkNote(note);
  EXPECT_LE(bytes.size(), raft::kMaxNoteBytes);
  const auto read = DecodeMarkNote(bytes, NodeId{1}, NodeId{2});
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(read->max_feature_level, 7u);
  EXPECT_EQ(read->peer_address, note.peer_address);
}

TEST(MarkNoteTest, NothingRememberedIsIncomplete) {
  const auto read = DecodeMarkNote(EncodeMarkNote({}), NodeId{1}, NodeId{2});
  ASSERT_TRUE(read.ok());
  EXPECT_FALSE(read->remembered.complete());
}

TEST(MarkNoteTest, ANoteOfRelease040HoldsNoUpgrade) {
  MarkNote note;
  note.clock.emplace();
  note.holds_upgrade = true;
  std::string bytes = EncodeMarkNote(note);
  EXPECT_TRUE(DecodeMarkNote(bytes, NodeId{1}, NodeId{2})->holds_upgrade);
  bytes.resize(bytes.size() - 2);
  EXPECT_FALSE(DecodeMarkNote(bytes, NodeId{1}, NodeId{2})->holds_upgrade);
}

TEST(MarkNoteTest, AnUnknownOrMissingPhaseCountsAsRunning) {
  MarkNote note;
  note.clock.emplace();
  note.phase = ProcessPhase::kStopping;
  std::string bytes = EncodeMarkNote(note);
  EXPECT_EQ(DecodeMarkNote(bytes, NodeId{1}, NodeId{2})->phase, ProcessPhase::kStopping);
  bytes.back() = 3;
  EXPECT_EQ(DecodeMarkNote(bytes, NodeId{1}, NodeId{2})->phase, ProcessPhase::kRunning);
  bytes.pop_back();
  EXPECT_EQ(DecodeMarkNote(bytes, NodeId{1}, NodeId{2})->phase, ProcessPhase::kRunning);
}

TEST(MarkNoteTest, TheReadinessReportIsOptional) {
  MarkNote note;
  note.clock.emplace();
  note.readiness = {false, Index{77}};
  const std::string bytes = EncodeMarkNote(note);
  EXPECT_EQ(DecodeMarkNote(bytes, NodeId{1}, NodeId{2})->readiness, note.readiness);
  const auto older = DecodeMarkNote(bytes.substr(0, bytes.size() - 35), NodeId{1}, NodeId{2});
  EXPECT_TRUE(older->clock.has_value());
  EXPECT_EQ(older->readiness, ReadinessReport{});
}

}  // namespace
}  // namespace varve::server
