// StorageThreads: real threads for a data directory, in tests that are not simulated.
#ifndef VARVE_TESTS_SUPPORT_STORAGE_STORAGE_THREADS_H_
#define VARVE_TESTS_SUPPORT_STORAGE_STORAGE_THREADS_H_

#include <array>
#include <memory>

#include "common/env/executor.h"
#include "storage/data_directory.h"

namespace varve::storage {

class StorageThreads {
 public:
  StorageExecutors executors() {
    return {.journal = journal_.get(),
            .segments = segments_.get(),
            .sync = sync_.get(),
            .reader = reader_.get(),
            .cold_readers = {cold_readers_[0].get(), cold_readers_[1].get()},
            .syncers = {syncers_[0].get(), syncers_[1].get()}};
  }

 private:
  std::unique_ptr<Executor> journal_ = ThreadExecutor("journal");
  std::unique_ptr<Executor> segments_ = ThreadExecutor("segments");
  std::unique_ptr<Executor> sync_ = ThreadExecutor("sync");
  std::unique_ptr<Executor> reader_ = ThreadExecutor("reader");
  std::array<std::unique_ptr<Executor>, 2> cold_readers_ = {ThreadExecutor("cold-reader0"),
                                                            ThreadExecutor("cold-reader1")};
  std::array<std::unique_ptr<Executor>, 2> syncers_ = {ThreadExecutor("syncer0"),
                                                       ThreadExecutor("syncer1")};
};

}  // namespace varve::storage

#endif  // VARVE_TESTS_SUPPORT_STORAGE_STORAGE_THREADS_H_
