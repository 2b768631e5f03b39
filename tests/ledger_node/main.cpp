// posthornd with durable actors, whose turns tests/e2e/turn_ledger.py audits. Never installed.
//
// "first/ID" adds a number to its state and passes it to "second/ID", which adds it by an event and writes a line into the queue
// "turns". With LEDGER_KIND=NAME, the node has only that kind.
#include "broker/actor_registry.hpp"
#include "broker/broker.hpp"
#include "node/daemon.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/lease.hpp"
#include "tests/ledger_node/ledger.capnp.h"

#include <cstdlib>
#include <stdexcept>
#include <string>

namespace {

using turn = posthorn::turn<ledger::Total>;

void add_to(ledger::Total::Builder total, ledger::Add::Reader add) {
  total.setCount(total.getCount() + 1);
  total.setSum(total.getSum() + add.getNumber());
}

void on_add(turn& t, ledger::Add::Reader add) {
  add_to(t.state(), add);
  t.send<ledger::Line>("second/" + std::string{t.id()}, [&](auto line) {
    line.setNumber(add.getNumber());
    line.setFirst(t.state());
  });
}

void on_later(turn& t, ledger::Later::Reader later) {
  t.remind<ledger::Add>(std::to_string(later.getNumber()), std::chrono::milliseconds{later.getMilliseconds()},
                        [&](auto add) { add.setNumber(later.getNumber()); });
}

void on_line(turn& t, ledger::Line::Reader passed) {
  t.record<ledger::Add>([&](auto add) { add.setNumber(passed.getNumber()); });
  t.publish_json<ledger::Line>("", "turns", [&](auto line) {
    line.setActor(std::string{t.id()});
    line.setNumber(passed.getNumber());
    line.setFirst(passed.getFirst());
    line.setSecond(t.state());
  });
}

// The actors fall asleep between two messages now and then.
posthorn::durable<ledger::Total> kind_named(const std::string& name) {
  return posthorn::durable<ledger::Total>(name)
      .idle_after(std::chrono::milliseconds{100})
      .strict_order()
      .on<ledger::Show>([](turn& t, ledger::Show::Reader) { t.reply(t.state()); });
}

// An actor of this kind never gets past a number, so its mailbox fills up. `Show` makes it send one to "narrow/full".
posthorn::durable<ledger::Total> narrow() {
  return posthorn::durable<ledger::Total>("narrow")
      .may_wait(std::chrono::seconds{10})
      .mailbox_max(1)
      .strict_order()
      .on<ledger::Add>([](turn&, ledger::Add::Reader) { throw std::runtime_error{"it takes no number"}; })
      .on<ledger::Show>(
          [](turn& t, ledger::Show::Reader) { t.send<ledger::Add>("narrow/full", [](auto) {}); });
}

posthorn::result<void> add_kinds(posthorn::broker& node) {
  std::vector<std::shared_ptr<const posthorn::actor_kind>> kinds{
      kind_named("first").on<ledger::Add>(on_add).on<ledger::Later>(on_later).kind(),
      kind_named("second")
          .on<ledger::Line>(on_line)
          .on_event<ledger::Add>(add_to)
          .snapshot_every(16)
          .keep_events(true)
          .kind(),
      narrow().kind(), posthorn::leases().kind()};
  if (const char* const only = std::getenv("LEDGER_KIND"))
    std::erase_if(kinds, [only](const auto& kind) { return kind->name != only; });
  return node.context().actors->add(std::move(kinds));
}

}  // namespace

int main(int argc, char** argv) { return posthorn::run_daemon(argc, argv, {}, add_kinds); }
