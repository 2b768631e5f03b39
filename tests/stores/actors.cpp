// Durable actors with all that a store knows of them: makes some in a data directory, or says what is there.
//
//   stored_actors make DIR     a plain account with reminders, one with an event journal, and one with a message set aside
//   stored_actors die DIR      like `make`, but ends the process while the last turns are only in the log
//   stored_actors show DIR     a line for each thing that `make` has left
#include "tests/stores/actors.capnp.h"

#include <broker/broker.hpp>
#include <durable/actor_registry.hpp>
#include <posthorn/events.hpp>
#include <posthorn/node.hpp>

#include <chrono>
#include <cstdlib>
#include <iostream>
#include <limits>
#include <string>
#include <type_traits>

namespace {

using namespace std::chrono_literals;
using stores::Account;
using turn = posthorn::turn<Account>;

// Longer than any program will be supported that reads the store.
constexpr auto a_century = 24h * 36500;

template <class Result>
auto must(Result&& done) {
  if (!done) {
    std::cerr << "stored_actors: " << done.error().text << '\n';
    std::exit(EXIT_FAILURE);
  }
  if constexpr (!std::is_void_v<decltype(*done)>) return std::move(*done);
}

void add(Account::Builder state, std::int64_t amount) {
  state.setTotal(state.getTotal() + amount);
  state.setEntries(state.getEntries() + 1);
}

posthorn::durable<Account> account(const char* kind) {
  return posthorn::durable<Account>{kind}
      .on<stores::Ask>([](turn& t, stores::Ask::Reader) {
        t.reply<stores::Total>([state = t.state()](stores::Total::Builder total) mutable {
          total.setTotal(state.getTotal());
          total.setEntries(state.getEntries());
        });
      })
      .on<stores::Remember>([](turn& t, stores::Remember::Reader what) {
        t.remind<stores::Add>(what.getName().cStr(), std::chrono::milliseconds{what.getMilliseconds()},
                              [](stores::Add::Builder due) { due.setAmount(1); });
      });
}

void start(posthorn::node& node) {
  const auto plain = account("plain").on<stores::Add>(
      [](turn& t, stores::Add::Reader what) { add(t.state(), what.getAmount()); });
  const auto journal =
      account("journal")
          .on<stores::Add>([](turn& t, stores::Add::Reader what) {
            t.record<stores::Added>([&](stores::Added::Builder event) { event.setAmount(what.getAmount()); });
          })
          .on_event<stores::Added>(
              [](Account::Builder state, stores::Added::Reader event) { add(state, event.getAmount()); })
          .snapshot_every(3)
          .keep_events(true);
  const auto patient =
      account("patient").on<stores::SetAside>([](turn& t, stores::SetAside::Reader) { t.stash(); });
  must(node.add(plain, journal, patient));
}

template <class Message, class Fill>
void tell(posthorn::node& node, const char* name, Fill&& fill) {
  must(node.send<Message>(name, fill).get());
}

void show_total(posthorn::node& node, const char* name) {
  auto answer = must(node.ask<stores::Ask, stores::Total>(name, 10s, [](stores::Ask::Builder) {}));
  std::cout << name << " has " << answer->get().getTotal() << " in " << answer->get().getEntries()
            << " entries\n";
}

void make(posthorn::node& node) {
  const auto add_amounts = [&node](const char* name) {
    for (const std::int64_t amount : {5, -2, 40, 7})
      tell<stores::Add>(node, name, [&](stores::Add::Builder what) { what.setAmount(amount); });
  };
  add_amounts("journal/b");
  for (const char* reminder : {"first", "second"}) {
    tell<stores::Remember>(node, "plain/a", [&](stores::Remember::Builder what) {
      what.setName(reminder);
      what.setMilliseconds(std::chrono::milliseconds{a_century}.count());
    });
  }
  tell<stores::SetAside>(node, "patient/c", [](stores::SetAside::Builder what) { what.setAmount(3); });
  add_amounts("plain/a");
}

void show_rest(posthorn::node& node) {
  const auto& store = node.broker().context().store;
  for (const auto& timer : must(store.timers_due(std::numeric_limits<std::int64_t>::max(), 100)))
    std::cout << "reminder " << timer.name << " of " << timer.path << '\n';
  const auto path = posthorn::actor_registry::path_of("journal/b");
  for (const auto& event : must(store.read_history(path, 1, 100)))
    std::cout << "event " << event.number << " of " << path << '\n';
}

}  // namespace

int main(int argc, char** argv) {
  const std::string what = argc == 3 ? argv[1] : "";
  if (what != "make" && what != "die" && what != "show") {
    std::cerr << "usage: stored_actors make|die|show DIR\n";
    return 2;
  }
  const auto node = must(posthorn::node::start({.data_directory = argv[2]}));
  start(*node);
  if (what != "show") make(*node);
  if (what == "die") std::_Exit(EXIT_SUCCESS);
  for (const char* name : {"plain/a", "journal/b", "patient/c"}) show_total(*node, name);
  show_rest(*node);
}
