// `varve backup list|show|verify --store URL`, which need no running cluster.
#ifndef VARVE_CLIENT_CLI_TOPICS_STORE_COMMANDS_H_
#define VARVE_CLIENT_CLI_TOPICS_STORE_COMMANDS_H_

#include <string>

#include "client/cli/core/command_options.h"

namespace varve::cli {

struct StoreOptions {
  std::string url;  // empty: the command asks the cluster
  std::string generation;
  std::string config;
  std::string endpoint;
  std::string region;
  std::string varved;
};

// Adds --store, which it returns, and the options that require it.
CLI::Option* AddStoreOptions(CLI::App& command, StoreOptions& options);

// These run varved, which has the code that reads a store. `time_ms` 0: the newest point.
CommandEnd ListStore(const GlobalOptions& global, const StoreOptions& store);
CommandEnd ShowStoredPoint(const GlobalOptions& global, const StoreOptions& store, int64_t time_ms);
CommandEnd VerifyStoredPoint(const GlobalOptions& global, const StoreOptions& store,
                             int64_t time_ms);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_TOPICS_STORE_COMMANDS_H_
