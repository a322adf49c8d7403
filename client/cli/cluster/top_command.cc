// varve top
#include <unistd.h>

#include <algorithm>
#include <future>
#include <memory>
#include <thread>

#include "client/cli/cluster/full_screen.h"
#include "client/cli/cluster/top_output.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// How soon a key, an interrupt or a new sample is noticed.
constexpr std::chrono::milliseconds kTopTick{50};

struct TopOptions {
  TopView view;
  std::chrono::nanoseconds interval = std::chrono::seconds(1);
  uint64_t count = 0;
};

// Takes a sample in each interval, on a thread of its own: a broker that does not answer must not
// keep the command from ending.
class TopFeed {
 public:
  TopFeed(const Client& client, std::chrono::nanoseconds interval)
      : source_(std::make_shared<Source>(client)), interval_(interval) {}

  // The next sample, if it is there. It never waits.
  std::optional<Result<TopFrame>> Take() {
    const auto now = std::chrono::steady_clock::now();
    if (!pending_.valid() && now >= due_) {
      due_ = now + interval_;
      std::packaged_task<Result<TopFrame>()> task(
          [source = source_] { return source->sampler.Sample(); });
      pending_ = task.get_future();
      std::thread(std::move(task)).detach();
    }
    if (!pending_.valid() ||
        pending_.wait_for(std::chrono::seconds(0)) != std::future_status::ready)
      return std::nullopt;
    return pending_.get();
  }

 private:
  struct Source {
    explicit Source(Client connected) : client(std::move(connected)), sampler(client) {}
    Client client;
    TopSampler sampler;
  };
  const std::shared_ptr<Source> source_;
  const std::chrono::nanoseconds interval_;
  std::future<Result<TopFrame>> pending_;
  std::chrono::steady_clock::time_point due_;
};

// Absent after an interrupt, or once nobody reads the output.
std::optional<Result<TopFrame>> AwaitSample(TopFeed& feed) {
  while (!Interrupted() && !OutputClosed()) {
    if (auto sample = feed.Take()) return sample;
    AwaitInterrupt(kTopTick);
  }
  return std::nullopt;
}

// 0 means no limit.
uint64_t FramesWanted(const GlobalOptions& global, const TopOptions& options) {
  return options.count == 0 && global.output == OutputFormat::kJson ? 1 : options.count;
}

CommandEnd PrintFrames(const GlobalOptions& global, const TopOptions& options, TopFeed& feed) {
  const uint64_t count = FramesWanted(global, options);
  for (uint64_t printed = 0; count == 0 || printed < count;) {
    const auto sample = AwaitSample(feed);
    if (!sample) return EndOfOutput(count == 0);
    if (!sample->ok()) {
      if (count > 0) return sample->status();
      WriteErrLine("warning: " + std::string(sample->status().message()) + "; retrying");
      continue;
    }
    const std::string text = global.output != OutputFormat::kTable
                                 ? RenderTopJson(**sample)
                                 : (printed > 0 ? "\n" : "") +
                                       RenderTop(**sample, options.view, UseColour(STDOUT_FILENO));
    if (Status status = WriteOut(text); !status.ok()) return status;
    ++printed;
  }
  return EndOfOutput(true);
}

void ApplyTopKey(char key, TopView& view) {
  constexpr const char* kSections[] = {"all", "brokers", "topics", "groups", "queues"};
  if (key >= '0' && key <= '4') view.section = kSections[key - '0'];
  if (key == 's') view.sort = view.sort == "load" ? "name" : "load";
}

void ShowFrames(TopFrame frame, TopView view, TopFeed& feed) {
  FullScreen screen;
  std::string trouble;
  for (bool changed = true; !Interrupted();) {
    if (changed) {
      const std::string keys =
          "0 all  1 brokers  2 topics  3 groups  4 queues  s sort (" + view.sort + ")  q quit";
      const size_t rows = std::max<size_t>(SizeOfTerminal(STDOUT_FILENO).rows, 2);
      FullScreen::Draw((trouble.empty() ? keys : trouble) + "\n" +
                       RenderTop(frame, view, UseColour(STDOUT_FILENO), rows - 1));
    }
    const std::optional<char> key = screen.ReadKey(kTopTick);
    if (key == 'q' || key == FullScreen::kInterruptKey) return;
    if (key) ApplyTopKey(*key, view);
    std::optional<Result<TopFrame>> sample = feed.Take();
    changed = key || sample;
    if (!sample) continue;
    trouble = sample->ok() ? "" : "not current: " + EscapeText(sample->status().message());
    if (sample->ok()) frame = std::move(**sample);
  }
}

CommandEnd Top(const GlobalOptions& global, const TopOptions& options) {
  if (options.interval < 2 * kTopTick)
    return UsageError("--interval is below 100ms", "Give a longer one.");
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  CatchInterrupts();
  TopFeed feed(*client, options.interval);
  // The first sample has no rates, so only the screen shows it.
  std::optional<Result<TopFrame>> first = AwaitSample(feed);
  if (!first) return EndOfOutput(FramesWanted(global, options) == 0);
  if (!first->ok()) return first->status();
  if (options.count > 0 || global.output != OutputFormat::kTable || !CanRedraw(STDOUT_FILENO))
    return PrintFrames(global, options, feed);
  ShowFrames(std::move(**first), options.view, feed);
  return EndOfOutput(true);
}

}  // namespace

void AddTopCommand(CLI::App& root, CommandContext& context) {
  auto options = std::make_shared<TopOptions>();
  CLI::App* command = AddCommand(
      root, "top", "Show the live load of brokers, topics, groups and queues",
      {"varve top", "varve top --view groups --interval 5s", "varve top -o json | jq .topics"});
  AddValue(*command, "--view", "VIEW", options->view.section, "Which tables to show")
      ->capture_default_str()
      ->check(CLI::IsMember({"all", "brokers", "topics", "groups", "queues"}));
  AddValue(*command, "--sort", "ORDER", options->view.sort,
           "Order of the rows; load puts the highest rate, lag or depth first")
      ->capture_default_str()
      ->check(CLI::IsMember({"load", "name"}));
  AddDuration(*command, "--interval", options->interval, "Time between two samples");
  AddValue(*command, "-n,--count", "N", options->count, "Print this many frames and exit");
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetAction(*command, context, Top, options);
}

}  // namespace varve::cli
