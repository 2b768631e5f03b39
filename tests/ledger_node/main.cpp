// posthornd with durable actors, whose turns tests/e2e/turn_ledger.py audits. Never installed.
//
// "first/ID" adds a number to its state and passes it to "second/ID", which adds it by an event and writes a line into the queue
// "turns". With LEDGER_KIND=NAME, the node has only that kind.
//
// LEDGER_SHARDS=N makes a service with N shards of the two kinds and the activity "detour". Then LEDGER_SECOND_SHARDS=N gives
// "second" shards of its own, LEDGER_RELEASE=N is the release, LEDGER_MIGRATES=1 raises the schema version of "first", and
// LEDGER_SEPARATOR=C changes its shard key.
//
// With LEDGER_NOTES=N, the node has only the kind "note", in N shards. It has a query and an index, and the number 0 forgets it.
// With LEDGER_BOOKINGS=N, it has only the service of bookings.cpp, in N shards.
// With LEDGER_DIARIES=1, it has only that of diaries.cpp.
//
// `ledger_node serve bookings|diaries|ledger` runs a service as a worker instead.
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "node/daemon.hpp"
#include "posthorn/actor_map.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/lease.hpp"
#include "posthorn/serve.hpp"
#include "posthorn/service.hpp"
#include "tests/ledger_node/bookings.hpp"
#include "tests/ledger_node/diaries.hpp"
#include "tests/ledger_node/ledger.capnp.h"

#include <cstdio>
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

std::uint32_t number_in_environment(const char* name) {
  const char* const text = std::getenv(name);
  return text != nullptr ? static_cast<std::uint32_t>(std::stoul(text)) : 0;
}

posthorn::durable<ledger::Total> second() {
  return kind_named("second")
      .on<ledger::Line>(on_line)
      .on_event<ledger::Add>(add_to)
      .snapshot_every(16)
      .keep_events(true);
}

// An odd number that comes later takes a detour through the activity, instead of waiting in a reminder.
posthorn::durable<ledger::Total> sharded_first() {
  auto kind =
      kind_named("first").on<ledger::Add>(on_add).on<ledger::Later>([](turn& t, ledger::Later::Reader later) {
        if (later.getNumber() % 2 == 0) return on_later(t, later);
        t.start<ledger::Add>("detour", [&](auto add) { add.setNumber(later.getNumber()); });
      });
  if (const char* const separator = std::getenv("LEDGER_SEPARATOR"))
    return std::move(kind).shard_by(posthorn::before_first(*separator));
  if (number_in_environment("LEDGER_MIGRATES") == 0) return kind;
  return std::move(kind).schema_version(1).migrate<ledger::Total>(0, [](auto before, auto now) {
    now.setCount(before.getCount());
    now.setSum(before.getSum());
  });
}

posthorn::result<void> add_service(posthorn::broker& node, std::uint32_t shards) {
  const posthorn::activity<ledger::Add, ledger::Add> detour{
      "detour", [](auto&, auto add, auto out) { out.setNumber(add.getNumber()); }};
  auto kinds = posthorn::service("ledger")
                   .shards(shards)
                   .release(number_in_environment("LEDGER_RELEASE"))
                   .with(sharded_first(), detour, second())
                   .kinds();
  if (!kinds) return kinds.error();
  if (const auto own = number_in_environment("LEDGER_SECOND_SHARDS"); own != 0)
    kinds->back() = second().shards(own).kind();
  return node.context().actors->add(std::move(*kinds));
}

posthorn::durable<ledger::Total> notes() {
  return posthorn::durable<ledger::Total>("note")
      .idle_after(std::chrono::milliseconds{100})
      .on<ledger::Add>([](turn& t, ledger::Add::Reader add) {
        if (add.getNumber() == 0) return t.forget();
        add_to(t.state(), add);
        t.map<ledger::Add>("numbers").put(std::to_string(add.getNumber()), [](auto) {});
      })
      .query<ledger::Show, ledger::Total>([](auto note, auto, auto out) {
        if (note.id() == "broken") throw std::runtime_error{"it is unreadable"};
        out.setCount(note.state().getCount());
        out.setSum(note.template map<ledger::Add>("numbers").page(100).size());
      })
      .index("sum", [](auto note) { return note.getSum(); });
}

posthorn::result<void> add_kinds(posthorn::broker& node) {
  if (const auto shards = number_in_environment("LEDGER_BOOKINGS"); shards != 0) {
    return node.context().actors->add(
        booking_service(shards, number_in_environment("LEDGER_RELEASE")).kinds().value());
  }
  if (number_in_environment("LEDGER_DIARIES") != 0)
    return node.context().actors->add(diary_service().kinds().value());
  if (std::getenv("LEDGER_NOTES") != nullptr) {
    const auto shards = number_in_environment("LEDGER_NOTES");
    return node.context().actors->add({shards == 0 ? notes().kind() : notes().shards(shards).kind()});
  }
  if (const auto shards = number_in_environment("LEDGER_SHARDS"); shards != 0)
    return add_service(node, shards);
  std::vector<std::shared_ptr<const posthorn::actor_kind>> kinds{
      kind_named("first").on<ledger::Add>(on_add).on<ledger::Later>(on_later).kind(), second().kind(),
      narrow().kind(), posthorn::leases().kind()};
  if (const char* const only = std::getenv("LEDGER_KIND"))
    std::erase_if(kinds, [only](const auto& kind) { return kind->name != only; });
  return node.context().actors->add(std::move(kinds));
}

int serve_as_worker(std::string_view name) {
  const auto all =
      name == "bookings" ? booking_service(3, 1)
      : name == "diaries"
          ? diary_service()
          : posthorn::service("ledger").with(
                kind_named("first").on<ledger::Add>(on_add).on<ledger::Later>(on_later), second());
  const auto served = posthorn::serve({}, all);
  if (!served) (void)std::fprintf(stderr, "ledger_node: %s\n", served.error().text.c_str());
  return served ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc == 3 && std::string_view{argv[1]} == "serve") return serve_as_worker(argv[2]);
  return posthorn::run_daemon(argc, argv, {}, add_kinds);
}
