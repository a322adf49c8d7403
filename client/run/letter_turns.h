// RunSchedule orders the keys of one partition, but the dead letters that come back arrive in a
// partition of their own. These functions find the calls of a handler that must not run together.
#ifndef VARVE_CLIENT_RUN_LETTER_TURNS_H_
#define VARVE_CLIENT_RUN_LETTER_TURNS_H_

#include "client/run/run_schedule.h"

namespace varve::client {

// Each argument is the first job of a batch.
bool HasRedrivenLetter(const RunSchedule::Job& batch);
// Whether a letter of one batch has the partition and key of an ordinary record of the other.
bool SharesKeyWithLetter(const RunSchedule::Job& one, const RunSchedule::Job& other);

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_LETTER_TURNS_H_
