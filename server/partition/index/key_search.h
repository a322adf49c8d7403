// SearchKeys: finds the committed records with given keys or ids in one partition.
#ifndef VARVE_SERVER_PARTITION_INDEX_KEY_SEARCH_H_
#define VARVE_SERVER_PARTITION_INDEX_KEY_SEARCH_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "common/env/await.h"
#include "common/record/record_view.h"
#include "server/api/work_pool.h"
#include "server/partition/index/key_index.h"
#include "server/partition/log/partition_reader.h"

namespace varve::server {

struct KeyQuery {
  // Its views must stay valid for as long as the list exists.
  std::shared_ptr<const std::vector<RecordName>> names;
  size_t limit = 1;                   // records for each name
  std::optional<Offset> before = {};  // Later records are left out.
  // Whether the reply has space for so many bytes of a record with the name of that index. If it is
  // empty, only the places of the records are returned.
  std::function<bool(size_t name, size_t bytes)> admit = {};
  // Whether the answer must hold all that any leader has acknowledged. Otherwise it may lack what a
  // later term has.
  bool confirms_leader = true;
  MonoTime give_up;  // It waits for the index and for open transactions until then.
  WorkPool* workers = nullptr;
  ClientRef client;
};

struct KeyMatch {
  Offset offset;
  WallTime append_time;
  Record record;
};

struct KeyMatches {
  std::vector<KeyMatch> newest_first;
  bool cut_short = false;  // The reply had no space for the next record.
};

struct KeyAnswer {
  std::vector<KeyMatches> matches;  // one for each name
  Offset end;                       // The search has covered the offsets below this one.
  Term leader_epoch;
};

// Runs on the leader's shard. Errors: those of Partition::Read, and OFFSET_NOT_AVAILABLE with the
// cause if a later attempt may succeed.
AsyncOr<KeyAnswer> SearchKeys(const LocalReplica& replica, PartitionReader& reader, KeyIndex& index,
                              KeyQuery query);

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INDEX_KEY_SEARCH_H_
