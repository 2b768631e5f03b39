// A bank whose accounts are durable actors: a node alone with its clients, or one branch of three. See README.md.
#include "examples/bank/accounts.hpp"
#include "examples/bank/clerk.hpp"

#include <posthorn/posthorn.hpp>
#include <posthorn/supervision.hpp>

#include <capnp/dynamic.h>

#include <CLI/CLI.hpp>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <cstdio>
#include <iterator>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <string>
#include <thread>
#include <vector>

namespace {

using namespace bank_example;

struct settings {
  posthorn::broker_settings node;
  clerk_settings clerk;
  unsigned kill_every = 0;                 // milliseconds; 0: nobody is killed
  unsigned idle_after = 60'000;            // milliseconds
  std::optional<std::uint16_t> http_port;  // 0: any free one
  std::string branch;                      // empty: the node is alone
  std::uint32_t shards = 0;                // for each branch; 0: none
  std::string currency;                    // empty: the accounts have version 0
  posthorn::cluster_settings cluster;
  // With `worker_protocol`, this port also accepts a `service_client`.
  posthorn::amqp_settings amqp{.host = "127.0.0.1", .protocols = {posthorn::worker_protocol()}};
};

int fail(const posthorn::error& why) {
  std::fprintf(stderr, "bank: %s\n", why.text.c_str());
  return 1;
}

// The kind that this node adds first.
account_handle own_kind(const settings& s) {
  const auto found = std::ranges::find(branches, s.branch, &account_handle::name);
  return found == branches.end() ? whole_bank : *found;
}

posthorn::result<void> add_accounts(const settings& s, posthorn::node& node, account_handle kind) {
  auto all = accounts(kind).idle_after(std::chrono::milliseconds{s.idle_after});
  if (!s.currency.empty()) {
    all = posthorn::durable<bank::Account>{all}.schema_version(1).migrate<bank::Account>(
        0, [currency = s.currency](auto before, auto now) {
          for (const auto field : capnp::Schema::from<bank::Account>().getFields())
            capnp::toDynamic(now).set(field, capnp::toDynamic(before).get(field));
          now.setCurrency(currency);
        });
  }
  return s.shards == 0 ? node.add(all) : node.add(std::move(all).shards(s.shards));
}

// Anybody in the tree, but in every other case first a kind and then one of it, or only accounts would ever die.
void kill_actors(const std::stop_token& end, const settings& s, posthorn::node& node) {
  std::mt19937_64 random{
      s.clerk.seed ^ static_cast<std::uint64_t>(std::chrono::system_clock::now().time_since_epoch().count())};
  std::mutex mutex;
  std::condition_variable_any due;
  std::unique_lock lock{mutex};
  while (!due.wait_for(lock, end, std::chrono::milliseconds{s.kill_every}, [] { return false; })) {
    if (end.stop_requested()) return;
    std::map<std::string, std::vector<std::string>> by_kind;
    std::vector<std::string> all;
    (void)node.tree().walk("/", 10'000, [&](const posthorn::actor_report& r) {
      by_kind[r.kind].push_back(r.path);
      all.push_back(r.path);
    });
    if (all.empty()) continue;
    const auto* from = &all;
    if (random() % 2 == 0) {
      auto kind = by_kind.begin();
      std::advance(kind, static_cast<std::ptrdiff_t>(random() % by_kind.size()));
      from = &kind->second;
    }
    const auto& path = (*from)[random() % from->size()];
    if (node.tree().kill(path)) say("killed " + path + "\n");
  }
}

int run_alone(const settings& s, posthorn::node& node) {
  clerk<posthorn::node> own{s.clerk, node};
  if (!own.open_accounts()) return 1;
  {
    std::jthread killer;
    if (s.kill_every > 0) killer = std::jthread{kill_actors, std::cref(s), std::ref(node)};
    if (!own.give_all_orders()) return 1;
  }
  return s.clerk.check ? own.check() : 0;
}

// The kinds that a node is the first to add share a group, which begins on that node. So a node adds another branch only when that
// has been added elsewhere; from then on it can stand in for it.
int run_as_branch(const settings& s, posthorn::node& node) {
  const auto server = posthorn::listen_for_amqp(node, s.amqp);
  if (!server) return fail(server.error());
  std::vector<std::uint32_t> lacking;
  for (std::uint32_t n = 0; n < branches.size(); ++n) {
    if (branches[n].name() != s.branch) lacking.push_back(n);
  }
  for (; !asked_to_end; std::this_thread::sleep_for(50ms)) {
    for (const auto n : std::exchange(lacking, {})) {
      const auto answer = node.ask_later<bank::Inquiry>(account(n).name(), 1ms).get();
      if (!answer && answer.error().code == posthorn::errc::refused) {
        lacking.push_back(n);
      } else if (auto added = add_accounts(s, node, branches[n]); added) {
        say("has " + std::string{branches[n].name()} + "\n");
      } else {
        return fail(added.error());
      }
    }
  }
  return 0;
}

void add_branch_options(CLI::App& app, settings& s) {
  std::vector<std::string> names;
  for (const auto& kind : branches) names.emplace_back(kind.name());
  auto* branch = app.add_option("--branch", s.branch, "be one node of three, and serve tellers until SIGTERM")
                     ->check(CLI::IsMember(names));
  for (auto* each :
       {app.add_option("--cluster", s.cluster.listen, "HOST:PORT, where the other branches reach this one"),
        app.add_option("--cluster-nodes", s.cluster.nodes, "those of all three, separated by commas")
            ->delimiter(','),
        app.add_option("--cluster-secret-file", s.cluster.secret_file, "the same for all three"),
        app.add_option("--amqp-port", s.amqp.port, "for tellers")}) {
    branch->needs(each);
    each->needs(branch);
  }
  app.add_option("--cluster-advertise", s.cluster.advertise, "HOST:PORT, if the others need another address")
      ->needs(branch);
  app.add_option("--amqp-host", s.amqp.host, "for tellers")->capture_default_str()->needs(branch);
  app.add_option("--shards", s.shards, "spread each branch over all nodes, in this many shards")
      ->needs(branch);
  app.add_option("--currency", s.currency, "a newer release, which adds this currency to existing accounts");
  for (const auto* of_clerk : {"--clients", "--transfers", "--check", "--kill-every"})
    branch->excludes(of_clerk);
}

}  // namespace

int main(int argc, char** argv) {
  settings s;
  CLI::App app{"A bank whose accounts are durable actors."};
  app.add_option("--data-dir", s.node.data_directory, "where the bank keeps its books")->required();
  add_options(app, s.clerk);
  app.add_option("--kill-every", s.kill_every, "milliseconds between two kills of random actors; 0: none");
  app.add_option("--idle-after", s.idle_after, "milliseconds until an idle account leaves memory")
      ->capture_default_str();
  app.add_option("--http-port", s.http_port,
                 "for `posthorn actors`, `status` and `list queues`; 0: any free one, which is printed");
  add_branch_options(app, s);
#ifdef BANK_FAULTS
  app.add_flag("--split-turn", split_turn, "debit and deposit without a common turn");
  app.add_flag("--split-commit", s.node.faults.split_turn, "each turn in two transactions");
#endif
  CLI11_PARSE(app, argc, argv);
  if (s.clerk.accounts == 0 || s.clerk.window == 0) {
    std::fputs("bank: --accounts and --window are 1 or more\n", stderr);
    return 2;
  }

  has_branches = !s.branch.empty();
  if (has_branches) s.node.node_name = s.branch;
  // A branch may wait for the others at its start, and a signal ends that at once.
  if (!has_branches) end_on_signals();
  auto node = has_branches ? posthorn::node::start(s.node, s.cluster) : posthorn::node::start(s.node);
  if (!node) return fail(node.error());
  if (auto added = add_accounts(s, **node, own_kind(s)); !added) return fail(added.error());
  end_on_signals();
  std::unique_ptr<posthorn::http_door> door;
  if (s.http_port) {
    auto listening = posthorn::listen_for_http(**node, {.host = "127.0.0.1", .port = *s.http_port});
    if (!listening) return fail(listening.error());
    door = std::move(*listening);
    say("http " + std::to_string(door->port()) + "\n");
  }
  return has_branches ? run_as_branch(s, **node) : run_alone(s, **node);
}
