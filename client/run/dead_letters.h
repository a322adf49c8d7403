// Dead letters of Run and Transform. The Python package writes the same headers.
#ifndef VARVE_CLIENT_RUN_DEAD_LETTERS_H_
#define VARVE_CLIENT_RUN_DEAD_LETTERS_H_

#include <string>

#include "client/consumer/consumer_core.h"
#include "varve/owned_record.h"

namespace varve::client {

// Checks at the start that the topic exists, is not compacted and is not read by the consumer,
// because the first failure may be months away. It waits out an outage, until the loop is asked to
// stop. An empty name is OK.
Status CheckDeadLetterTopic(ConsumerCore& consumer, const std::string& topic);

// Turns the copy of a dead letter in a redrive topic into the record that had failed, which is what
// a handler gets. Any other record stays as it is. The result views the same bytes.
ReadRecord OriginalRecord(const ReadRecord& record);

// The letter has a new timestamp, so that retention keeps it. It is an error if the record comes
// from that topic, which a later Subscribe can cause.
Result<OwnedRecord> MakeDeadLetter(const ReadRecord& read, const Status& error,
                                   const std::string& topic, const std::string& group);

// What the loop reports when the letter is stored.
std::string DescribeDeadLetter(const ReadRecord& record, const Status& error,
                               const std::string& topic);

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_DEAD_LETTERS_H_
