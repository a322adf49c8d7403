// FetchedRecords: the reply of a Fetch, whose plain records stay serialised.
#ifndef VARVE_SERVER_CONSUMER_FETCHED_RECORDS_H_
#define VARVE_SERVER_CONSUMER_FETCHED_RECORDS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "varve/v1/log.pb.h"

namespace varve::server {

struct SerialisedRecord {
  // With its tag and length, which are the same in a FetchResult and in a ConsumeGroupReply.
  std::string_view field;
  int64_t bytes = 0;  // of the PlainRecord alone
  int64_t offset = 0;
};

// A HostedConsumer only passes records on, and a parsed one would cost several allocations.
struct FetchedRecords {
  struct Result {
    v1::FetchResult rest;  // all but the records
    std::vector<SerialisedRecord> records;
  };

  // Takes a serialised FetchReply. False if it is malformed.
  bool ParseFromString(std::string serialised);

  std::vector<Result> results;
  std::shared_ptr<const std::string> reply;  // The records point into it.
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONSUMER_FETCHED_RECORDS_H_
