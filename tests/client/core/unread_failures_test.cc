#include "client/core/unread_failures.h"

#include <gtest/gtest.h>

#include <vector>

namespace varve::client {
namespace {

Status FailureNamed(const char* reason) { return Status({.reason = reason}); }

TEST(UnreadFailures, AFailureWithoutAResultStaysUntilItIsCleared) {
  UnreadFailures failures;
  const Status first = FailureNamed("FIRST");
  failures.Add(first);
  failures.Add(FailureNamed("SECOND"));
  EXPECT_FALSE(first.ok());
  EXPECT_EQ(failures.First()->error.reason(), "FIRST");
  EXPECT_FALSE(failures.First()->returned_at);
  failures.Clear();
  EXPECT_FALSE(failures.First());
}

TEST(UnreadFailures, EachReturnedErrorCountsUntilTheProgramExaminesIt) {
  UnreadFailures failures;
  const Status first = FailureNamed("FIRST"), second = FailureNamed("SECOND");
  failures.AddReturned(first, MonoTime());
  failures.AddReturned(second, MonoTime());
  for (int look = 0; look < 2; ++look) EXPECT_EQ(failures.First()->error.reason(), "FIRST");
  EXPECT_FALSE(first.ok());
  EXPECT_EQ(failures.First()->error.reason(), "SECOND");
  EXPECT_FALSE(second.ok());
  EXPECT_FALSE(failures.First());
}

TEST(UnreadFailures, NoNumberOfExaminedErrorsHidesAnIgnoredOne) {
  UnreadFailures failures;
  std::vector<Status> results;
  for (int i = 0; i < 2'000; ++i)
    failures.AddReturned(results.emplace_back(FailureNamed("REFUSED")), MonoTime());
  results.pop_back();
  for (const Status& result : results) EXPECT_FALSE(result.ok());
  EXPECT_TRUE(failures.First());
}

}  // namespace
}  // namespace varve::client
