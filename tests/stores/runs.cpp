// Runs of workflows in the middle of their work. It compiles with every release that has workflows.
//
//   stored_runs make DIR     starts them during an outage, and writes the keys of the open calls to DIR/keys
//   stored_runs go_on DIR    ends the outage, and prints what the activity then does
//
// With IN_WORKER=1, the code runs in a worker: tests/simulated_worker/.
#include "tests/stores/actors.capnp.h"

#include <posthorn/testing.hpp>
#include <posthorn/workflow_kind.hpp>

#include <fstream>
#include <iostream>
#include <iterator>
#include <set>

namespace {

using namespace std::chrono_literals;
using posthorn::workflow;
using stores::Ask, stores::Remember, stores::Total;

auto job(const workflow& w, const char* what) {
  return [&w, what](Remember::Builder out) { out.setName(w.self() + ' ' + what); };
}
auto act(workflow& w, const char* what) { return w.call<Remember, Total>("act", job(w, what)); }

posthorn::flow<> run(workflow& w, Ask::Reader) {
  if (w.id() == "auction") {
    const auto closing = w.sleep(1min);
    while (co_await w.any(closing, w.signal<stores::Add>()) == 1) co_await act(w, "bid");
  } else if (w.id() == "parent") {
    co_await w.child<Ask>("run/child");
  } else {
    co_await act(w, "charge");
  }
  if (w.id() == "child") co_return;
  w.on_failure<Remember>("act", job(w, w.id() == "compensating" ? "slow refund" : "refund"));
  if (w.id() == "stopped") throw std::runtime_error{"a bug"};
  const auto last = act(w, w.id() == "auction" ? "slow close" : "ship");
  if (!co_await last) throw w.fail("not shipped");
}

}  // namespace

int main(int argc, char** argv) {
  const std::string what = argc == 3 ? argv[1] : "";
  if (what != "make" && what != "go_on") {
    std::cerr << "usage: stored_runs make|go_on DIR\n";
    return 2;
  }
  const bool makes = what == "make";
  posthorn::test_settings settings{.directory = argv[2]};
  if (!makes) settings.start_at += 3'600'000;
  std::ifstream stored{settings.directory / "keys"};
  std::set<std::string> keys{std::istream_iterator<std::string>{stored}, {}};
  std::multiset<std::string> done;
  posthorn::test_node node{settings};
  node.add(posthorn::workflow_kind<Ask>("run", run),
           posthorn::activity<Remember, Total>("act", [&](auto& call, Remember::Reader wish, auto) {
             const std::string name = wish.getName();
             done.insert(name + (keys.contains(call.idempotency_key()) ? ", with its key" : ""));
             if (!makes) return;
             keys.insert(call.idempotency_key());
             if (name.ends_with("ship")) throw posthorn::permanent_failure{"refused"};
             if (name.find("slow") != std::string::npos) throw std::runtime_error{"no answer"};
           }));
  if (makes) {
    for (const auto* name : {"run/auction", "run/parent", "run/compensating", "run/stopped"})
      node.send<Ask>(name);
    node.send<stores::Add>("run/auction");
    node.advance(2min);
    std::ofstream out{settings.directory / "keys"};
    for (const auto& key : keys) out << key << '\n';
    return 0;
  }
  node.advance(1s);
  node.retry_run("run/parent");
  node.cancel_run("run/stopped");
  node.advance(1h);
  for (const auto& line : done) std::cout << line << '\n';
  for (const auto* state : {"completed", "failed", "cancelled"})
    std::cout << node.find("run").where("state", state).page(10).value().size() << ' ' << state << '\n';
}
