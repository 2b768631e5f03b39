// A message whose handler crashes the process is dead-lettered after a few crashes, on one node and in a cluster.
#include "bank.capnp.h"
#include "persist/lmdb/crash_record.hpp"
#include "persist/lmdb/fatal_signals.hpp"
#include "posthorn/node.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <iterator>
#include <memory>
#include <string>
#include <thread>
#include <vector>

namespace poison_message_test {

using namespace posthorn;
using namespace std::chrono_literals;
namespace fs = std::filesystem;

namespace {

constexpr auto timeout = 60s;
constexpr std::int64_t poison = 13;
constexpr int success = 0, wrong = 100;

void bad_access() {
  auto* page = static_cast<volatile char*>(::mmap(nullptr, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0));
  *page = 1;
}

void stack_overflow() {
  std::function<int(int)> deeper = [&](int depth) { return depth < 0 ? 0 : deeper(depth + 1) + 1; };
  (void)deeper(0);
}

void harmless() {}

durable<bank::Account> accounts(void (*on_poison)()) {
  return durable<bank::Account>("account")
      .on<bank::Deposit>([on_poison](turn<bank::Account>& t, bank::Deposit::Reader m) {
        if (m.getAmount() != poison) return t.state().setBalance(t.state().getBalance() + m.getAmount());
        // Without a way to crash, the handler keeps the message for the next process.
        if (on_poison == nullptr) return t.stash();
        on_poison();
        t.state().setBalance(t.state().getBalance() + poison);
      })
      .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) {
        t.reply<bank::Balance>([&](auto balance) { balance.setAmount(t.state().getBalance()); });
      });
}

broker_settings settings_in(const fs::path& directory) {
  broker_settings settings;
  settings.node_name = directory.filename().string();
  settings.data_directory = directory;
  settings.map_size = std::uint64_t{64} << 20;
  settings.threads = 2;
  return settings;
}

std::string content_of(const fs::path& file) {
  std::ifstream in{file};
  return {std::istreambuf_iterator<char>{in}, {}};
}

// The child's standard error is appended to `log`.
pid_t spawn(const fs::path& log, const std::function<int()>& act) {
  const auto child = ::fork();
  REQUIRE(child >= 0);
  if (child != 0) return child;
  ::prctl(PR_SET_PDEATHSIG, SIGKILL);
  const rlimit no_core{0, 0};
  ::setrlimit(RLIMIT_CORE, &no_core);
  ::dup2(::open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600), STDERR_FILENO);
  // Catch2's handlers would report the crash as a failure of this test.
  for (const int signal : {SIGSEGV, SIGABRT}) (void)std::signal(signal, SIG_DFL);
  std::_Exit(act());
}

// Returns the exit code, or the negative number of the signal.
int run(const fs::path& log, const std::function<int()>& act) {
  int status = 0;
  const auto child = spawn(log, act);
  REQUIRE(::waitpid(child, &status, 0) == child);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

bool eventually(const std::function<bool()>& holds) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (!holds()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::sleep_for(10ms);
  }
  return true;
}

bool lists_poison(const node& running, const std::string& receiver) {
  const auto all = running.problems();
  return std::any_of(all.begin(), all.end(), [&](const problem& one) {
    return to_string(one.what) == "poison_message" && one.reason.starts_with(receiver);
  });
}

bool deposit(node& running, const std::string& to, std::int64_t amount) {
  return running.send<bank::Deposit>(to, [&](auto m) { m.setAmount(amount); }).get().has_value();
}

struct single_node {
  // Starts a process that deposits the amounts, and ends when the account has the balance.
  int expect_balance(void (*on_poison)(), const std::vector<std::int64_t>& amounts, std::int64_t balance,
                     bool with_problem = false) const {
    return run(log, [&] {
      auto started = node::start(settings_in(scratch.path() / "node"));
      if (!started || !(*started)->add(accounts(on_poison))) return wrong;
      auto& running = **started;
      for (const auto amount : amounts) {
        if (!deposit(running, "account/anna", amount)) return wrong;
      }
      const bool holds = eventually([&] {
        const auto answer = running.ask<bank::Ask, bank::Balance>("account/anna", timeout, [](auto) {});
        return answer && (*answer)->get().getAmount() == balance &&
               (!with_problem || lists_poison(running, "actor 'account/anna'"));
      });
      return holds ? success : wrong;
    });
  }

  scratch_directory scratch;
  fs::path log = scratch.path() / "log";
};

}  // namespace

TEST_CASE("a message is dead-lettered after its handler has crashed the node three times",
          "[durable][poison]") {
  struct way {
    void (*crash)();
    int signal;
  };
  const auto how = GENERATE(way{bad_access, SIGSEGV}, way{stack_overflow, SIGSEGV}, way{std::abort, SIGABRT});
  const single_node alone;
  REQUIRE(alone.expect_balance(nullptr, {1, poison, 2}, 3) == success);
  for (int crash = 0; crash < 3; ++crash) REQUIRE(alone.expect_balance(how.crash, {}, 3) == -how.signal);
  REQUIRE(alone.expect_balance(how.crash, {4}, 7, true) == success);
  CHECK(content_of(alone.log).find(
            "actor 'account/anna' crashed the node with " + std::string{fatal_signal_name(how.signal)} +
            " while it handled a message of type 'Deposit': the message is dead-lettered") !=
        std::string::npos);
  // Other threads may log while the report looks up its frames.
  const auto log = content_of(alone.log);
  const auto heading = log.find(" in actor 'account/anna' while it handled a message of type 'Deposit'\n");
  CHECK(log.find("\n    at ", heading) != std::string::npos);
  // The problem outlives a restart, and a corrected program handles an equal message.
  CHECK(alone.expect_balance(harmless, {poison}, 7 + poison, true) == success);
}

TEST_CASE("a message is handled if its handler no longer crashes", "[durable][poison]") {
  const single_node alone;
  REQUIRE(alone.expect_balance(nullptr, {poison}, 0) == success);
  for (int crash = 0; crash < 2; ++crash) REQUIRE(alone.expect_balance(bad_access, {}, 0) == -SIGSEGV);
  CHECK(alone.expect_balance(harmless, {}, poison) == success);
}

TEST_CASE("a message that crashes a consumer of the program goes to its queue's dead-letter exchange",
          "[durable][poison]") {
  const scratch_directory scratch;
  const auto consume = [&](bool is_first) {
    return run(scratch.path() / "log", [&] {
      auto started = node::start(settings_in(scratch.path() / "node"));
      if (!started) return wrong;
      auto& running = **started;
      if (is_first) {
        const bool is_sent =
            running.declare_queue("dead") &&
            running.declare_queue("work", {.dead_letter_exchange = "", .dead_letter_routing_key = "dead"}) &&
            running.publish<bank::Deposit>("", "work", [](auto m) { m.setAmount(poison); }).get();
        if (!is_sent) return wrong;
      }
      std::promise<void> arrived;
      const auto dead = running.consume<bank::Deposit>("dead", 1, [&](auto&&...) { arrived.set_value(); });
      const auto work = running.consume<bank::Deposit>("work", 1, [](auto&&...) { bad_access(); });
      const bool has_arrived = arrived.get_future().wait_for(timeout) == std::future_status::ready;
      return has_arrived && lists_poison(running, "a consumer of queue 'work'") ? success : wrong;
    });
  };
  for (int crash = 0; crash < 3; ++crash) REQUIRE(consume(crash == 0) == -SIGSEGV);
  CHECK(consume(false) == success);
}

TEST_CASE("a poison message crashes fewer nodes than a cluster of five has", "[durable][poison]") {
  constexpr std::size_t node_count = 5;
  const scratch_directory scratch;
  const auto in = [&](const std::string& name) { return scratch.path() / name; };
  std::ofstream{in("secret")} << std::string(44, 's');
  fs::permissions(in("secret"), fs::perms::owner_read | fs::perms::owner_write);
  // Each process that runs this test has its own loopback addresses.
  const auto network =
      "127." + std::to_string(1 + ::getpid() / 256 % 250) + '.' + std::to_string(::getpid() % 256) + '.';
  std::vector<std::string> addresses;
  for (std::size_t n = 1; n <= node_count; ++n) addresses.push_back(network + std::to_string(n) + ":25671");

  const auto start = [&](std::size_t index) {
    const auto name = "n" + std::to_string(index);
    return spawn(in("log"), [&] {
      auto started =
          node::start(settings_in(in(name)),
                      {.listen = addresses[index], .nodes = addresses, .secret_file = in("secret")});
      if (!started) return wrong;
      auto& running = **started;
      if (!eventually([&] { return running.add(accounts(bad_access)).has_value(); })) return wrong;
      std::ofstream{in(name + ".ready")}.close();
      for (;; std::this_thread::sleep_for(10ms)) {
        if (index == 0 && fs::exists(in("send")) &&
            eventually([&] { return deposit(running, "account/bert", 1); })) {
          fs::remove(in("send"));
          (void)deposit(running, "account/anna", poison);
        }
        if (lists_poison(running, "actor 'account/anna'")) std::ofstream{in("listed")}.close();
      }
    });
  };
  struct processes {
    std::array<pid_t, node_count> ids{};
    ~processes() {
      for (const auto id : ids) {
        if (id > 0 && ::kill(id, SIGKILL) == 0) ::waitpid(id, nullptr, 0);
      }
    }
  } nodes;
  for (std::size_t i = 0; i < node_count; ++i) nodes.ids.at(i) = start(i);
  for (std::size_t i = 0; i < node_count; ++i)
    REQUIRE(eventually([&] { return fs::exists(in("n" + std::to_string(i) + ".ready")); }));
  std::ofstream{in("send")}.close();

  std::size_t deaths = 0;
  const bool is_listed = eventually([&] {
    for (std::size_t i = 0; i < node_count; ++i) {
      if (::waitpid(nodes.ids.at(i), nullptr, WNOHANG) == 0) continue;
      ++deaths;
      nodes.ids.at(i) = start(i);
    }
    return fs::exists(in("listed"));
  });
  INFO(content_of(in("log")));
  CHECK(is_listed);
  CHECK(deaths > 0);
  CHECK(deaths < node_count);
}

TEST_CASE("damaged and truncated records of crashes are skipped", "[poison]") {
  std::vector<crash_record> records(3);
  records[1].receiver.assign(std::string(1000, 'x'));
  auto bytes = encode_crash_records(records);
  bytes.front() ^= std::byte{1};
  bytes.pop_back();
  const auto read = decode_crash_records(bytes);
  REQUIRE(read.size() == 1);
  CHECK(read[0].receiver.view() == std::string(read[0].receiver.bytes.size(), 'x'));
}

}  // namespace poison_message_test
