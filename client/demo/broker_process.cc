#include "client/demo/broker_process.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <sstream>
#include <thread>
#include <utility>

#include "common/base/error.h"

namespace varve::demo {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr milliseconds kPollInterval{5};

}  // namespace

BrokerProcess::~BrokerProcess() { Kill(); }

std::vector<std::string> BrokerProcess::Flags() const {
  std::vector<std::string> flags = {options_.program,
                                    "--data_dir=" + options_.data_directory,
                                    "--grpc.address=" + ports_[0].address(),
                                    "--http.address=" + ports_[1].address(),
                                    "--kafka.address=" + ports_[2].address(),
                                    "--amqp.address=" + ports_[3].address(),
                                    "--ready-file=" + ready_file()};
  flags.insert(flags.end(), options_.extra_flags.begin(), options_.extra_flags.end());
  return flags;
}

void BrokerProcess::Spawn() {
  const std::vector<std::string> flags = Flags();
  std::vector<char*> arguments;
  arguments.reserve(flags.size());
  for (const std::string& flag : flags) arguments.push_back(const_cast<char*>(flag.c_str()));
  arguments.push_back(nullptr);
  const int log = open(options_.log_file.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  pid_ = fork();
  if (pid_ != 0) {
    close(log);
    return;
  }
  // The child: only async-signal-safe calls from here. It must not outlive its parent.
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (options_.own_group) setpgid(0, 0);
  dup2(log, STDOUT_FILENO);
  dup2(log, STDERR_FILENO);
  execv(arguments[0], arguments.data());
  _exit(127);
}

std::string BrokerProcess::Start(milliseconds timeout) {
  if (std::string wrong = Launch(); !wrong.empty()) return wrong;
  return AwaitReady(timeout);
}

std::string BrokerProcess::Launch() {
  while (ports_.size() < 4) {
    absl::StatusOr<ReservedPort> port = ReservedPort::Take();
    if (!port.ok()) return std::string(MessageOf(port.status()));
    ports_.push_back(*std::move(port));
  }
  unlink(ready_file().c_str());
  Spawn();
  if (pid_ < 0) return std::string("cannot start a process: ") + std::strerror(errno);
  return {};
}

std::string BrokerProcess::AwaitReady(milliseconds timeout) {
  const auto deadline = steady_clock::now() + timeout;
  while (steady_clock::now() < deadline) {
    if (ReadReadyFile()) return {};
    int exit_code = 0;
    if (Reap(milliseconds(0), &exit_code))
      return "varved ended with exit code " + std::to_string(exit_code) + ":\n" + EndOfLog();
    std::this_thread::sleep_for(kPollInterval);
  }
  Kill();
  return "varved was not ready in time:\n" + EndOfLog();
}

// "grpc=HOST:PORT http=HOST:PORT pid=N", written by the broker in one step when it is ready.
bool BrokerProcess::ReadReadyFile() {
  std::ifstream in(ready_file());
  std::string grpc, http;
  if (!(in >> grpc >> http)) return false;
  if (grpc.rfind("grpc=", 0) != 0 || http.rfind("http=", 0) != 0) return false;
  grpc_address_ = grpc.substr(5);
  http_address_ = http.substr(5);
  return true;
}

bool BrokerProcess::Reap(milliseconds timeout, int* exit_code) {
  const auto deadline = steady_clock::now() + timeout;
  for (;;) {
    int status = 0;
    const pid_t ended = waitpid(pid_, &status, WNOHANG);
    if (ended == pid_) {
      *exit_code = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
      pid_ = 0;
      return true;
    }
    if (ended < 0 && errno != EINTR) {
      pid_ = 0;
      *exit_code = -1;
      return true;
    }
    if (steady_clock::now() >= deadline) return false;
    std::this_thread::sleep_for(kPollInterval);
  }
}

void BrokerProcess::Kill() {
  if (pid_ <= 0) return;
  kill(pid_, SIGKILL);
  int exit_code = 0;
  Reap(std::chrono::seconds(60), &exit_code);
}

int BrokerProcess::Terminate(milliseconds timeout) {
  if (pid_ <= 0) return 0;
  kill(pid_, SIGTERM);
  int exit_code = 0;
  if (Reap(timeout, &exit_code)) return exit_code;
  Kill();
  return -1;
}

void BrokerProcess::Signal(int signal) const {
  if (pid_ > 0) kill(pid_, signal);
}

std::string BrokerProcess::EndOfLog() const {
  std::ifstream in(options_.log_file);
  std::stringstream all;
  all << in.rdbuf();
  std::string text = all.str();
  constexpr size_t kShown = 2000;
  return text.size() > kShown ? text.substr(text.size() - kShown) : text;
}

}  // namespace varve::demo
