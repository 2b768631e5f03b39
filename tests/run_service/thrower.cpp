// A service that throws each kind of exception in each place where a program's code runs. It prints a line before each.
#include "posthorn/events.hpp"
#include "posthorn/light_client.hpp"
#include "posthorn/node.hpp"
#include "posthorn/run.hpp"
#include "posthorn/supervision.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/run_service/thrower.capnp.h"

#include <capnp/compat/json.h>
#include <kj/debug.h>
#include <caf/event_based_actor.hpp>

#include <array>
#include <cstdio>
#include <exception>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using posthorn::flow, posthorn::workflow;

constexpr std::array exceptions{"standard", "own", "number", "capnp", "kj", "nested", "binary", "permanent"};

struct own_error {};

void parse_error_page() {
  capnp::MallocMessageBuilder message;
  capnp::JsonCodec{}.decode(kj::StringPtr{"<html>"}, message.initRoot<Note>());
}

void throw_in(const std::string& place, const std::string& exception) {
  (void)std::fputs(("throws " + exception + " in " + place + ".\n").c_str(), stderr);
  if (exception == "standard") throw std::runtime_error{"a standard error"};
  if (exception == "own") throw own_error{};
  if (exception == "number") throw 7;
  if (exception == "capnp") parse_error_page();
  if (exception == "kj") throw KJ_EXCEPTION(FAILED, "a plain error of KJ");
  if (exception == "binary") throw std::runtime_error{std::string(100'000, '\xff')};
  if (exception == "permanent") throw posthorn::permanent_failure{"a permanent failure"};
  if (exception != "nested") return;
  try {
    parse_error_page();
  } catch (...) {
    std::throw_with_nested(std::runtime_error{"an outer error"});
  }
}

void pass(const char* place, Throw::Reader wanted) {
  if (wanted.getPlace() == place) throw_in(place, wanted.getException());
}

auto copy_of(Throw::Reader wanted) {
  return [wanted](Throw::Builder to) {
    to.setPlace(wanted.getPlace());
    to.setException(wanted.getException());
  };
}

posthorn::durable<Throw> actors(const char* name, bool is_changed) {
  auto kind = posthorn::durable<Throw>(name)
                  .on<Throw>([](auto& turn, Throw::Reader wanted) {
                    pass("turn", wanted);
                    pass("blocking_turn", wanted);
                    copy_of(wanted)(turn.state());
                    if (wanted.getPlace() == "on_error") turn.template start<Throw>("call", copy_of(wanted));
                    turn.template reply<Note>();
                  })
                  .on_error([](auto& turn, const std::string&) { pass("on_error", turn.state()); })
                  .query<Peek, Note>([](auto, auto asked, auto) { throw_in("query", asked.getException()); })
                  .index("any",
                         [](Throw::Reader state) {
                           pass("index", state);
                           return 1;
                         })
                  .delivery_limit(0);
  if (!is_changed) return kind;
  return kind.schema_version(1).migrate<Throw>(0, [](auto old, auto) { pass("migration", old); });
}

posthorn::durable<Note> event_sourced() {
  return posthorn::durable<Note>("events")
      .on<Throw>([](auto& turn, Throw::Reader wanted) {
        turn.template record<Throw>(copy_of(wanted));
        turn.template reply<Note>();
      })
      .on_event<Throw>([](auto, Throw::Reader wanted) { pass("apply", wanted); })
      .delivery_limit(0);
}

void call(posthorn::activity_call&, Throw::Reader wanted, Note::Builder) {
  pass("activity", wanted);
  if (wanted.getPlace() == "on_error") throw std::runtime_error{"the call has failed"};
}

std::string type_of_exception(const std::exception_ptr& thrown) {
  try {
    if (thrown) std::rethrow_exception(thrown);
  } catch (const kj::Exception&) {
    return "kj";
  } catch (const own_error&) {
    return "own";
  } catch (const std::exception&) {
    return "standard";
  } catch (int) {
    return "number";
  }
  return "";
}

flow<> nested_flow(const char* place, Throw::Reader wanted) {
  pass(place, wanted);
  co_return;
}

flow<Note> order(workflow& w, Throw::Reader wanted) {
  pass("workflow", wanted);
  (void)w.run("once", [&] {
    pass("run", wanted);
    return 1;
  });
  w.report<Note>([&](auto) { pass("fill", wanted); });
  const auto guard = w.on_cancel([wanted] { return nested_flow("cleanup", wanted); });
  if (wanted.getPlace() == "cleanup") co_await w.sleep(1h);
  std::exception_ptr kept;
  try {
    pass("kept", wanted);
    co_await nested_flow("caught_flow", wanted);
  } catch (...) {
    kept = std::current_exception();
  }
  // The run changes threads meanwhile.
  for (int i = 0; i < 5; ++i) co_await w.sleep(5ms);
  const auto called = co_await w.call<Throw, Note>("call", copy_of(wanted));
  co_return [&](Note::Builder out) { out.setText(called ? type_of_exception(kept) : "failed"); };
}

// Its destructor takes the step that `place` names.
struct scope_guard {
  workflow& w;
  std::string place;

  ~scope_guard() {
    if (place == "send") w.send<Throw>("actor/released");
    if (place == "publish") w.publish<Note>("amq.fanout", "");
    if (place == "on_failure") w.on_failure<Throw>("actor/released");
    if (place == "run") (void)w.run("once", [] { return 1; });
    if (place == "on_cancel") (void)w.on_cancel([] { return nested_flow("cleanup", {}); });
  }
};

flow<Note> guarded(workflow& w, Throw::Reader wanted, bool is_changed) {
  {
    const scope_guard guard{w, wanted.getPlace()};
    if (!is_changed) co_await w.sleep(1ms);
  }
  while (is_changed && wanted.getPlace() == "endless") w.send<Throw>("actor/released");
  co_return co_await w.signal<Note>();
}

posthorn::service make_service(bool is_changed) {
  return posthorn::service("thrower")
      .release(is_changed ? 2 : 1)
      .with(actors("actor", is_changed), actors("blocking", false).may_wait(1min), event_sourced(),
            posthorn::activity<Throw, Note>("call", call).retry({.attempts_max = 1}),
            posthorn::workflow_kind<Throw, Note>("order", order),
            posthorn::workflow_kind<Throw, Note>("guarded", [is_changed](workflow& w, Throw::Reader wanted) {
              return guarded(w, wanted, is_changed);
            }));
}

// Each call throws the next kind.
auto throwing_callback(const char* place) {
  return [place, count = std::make_shared<std::atomic<std::size_t>>()](auto&&...) {
    if (const auto index = (*count)++; index < exceptions.size()) throw_in(place, exceptions.at(index));
  };
}

using owned_callbacks = std::vector<std::shared_ptr<void>>;

void add_callbacks(posthorn::node& node, owned_callbacks& owned) {
  node.on_span(throwing_callback("on_span"));
  for (const auto* const queue : {"consumer", "light_consumer"})
    posthorn::expects(bool{node.declare_queue(queue)}, "the queue is declared");
  owned.emplace_back(*node.consume<Note>("consumer", 1, throwing_callback("consumer")));
  for (const std::string exception : exceptions) {
    owned.push_back(std::make_shared<posthorn::subscription>(
        node.on_event([exception](const auto&) { throw_in("on_event", exception); })));
    const auto start = [exception](caf::actor_system& system) {
      return system.spawn([exception] { throw_in("plain_actor", exception); });
    };
    const auto fail_to_start = [exception](caf::actor_system&) {
      throw_in("starter", exception);
      return caf::actor{};
    };
    (void)node.supervise(posthorn::group(exception, posthorn::strategy::one_for_one)
                             .with(posthorn::child("a", start).restart(posthorn::restart_kind::temporary)));
    (void)node.supervise(posthorn::group("no-" + exception, posthorn::strategy::one_for_one)
                             .with(posthorn::child("a", fail_to_start)));
  }
}

void add_clients(std::uint16_t port, owned_callbacks& owned) {
  const auto address = "127.0.0.1:" + std::to_string(port);
  auto client = *posthorn::light_client::connect({.addresses = {address}, .log = throwing_callback("log")});
  owned.emplace_back(*client->consume<Note>("light_consumer", 1, throwing_callback("light_consumer")));
  client->declare_exchange("posthorn.events", posthorn::exchange_type::topic).value();
  client->declare_queue("watch").value();
  client->bind("watch", "posthorn.events", "actors.#").value();
  owned.emplace_back(*client->consume_bytes("watch", 1, throwing_callback("watch")));
  owned.emplace_back(std::move(client));
}

}  // namespace

int main(int argc, char** argv) {
  bool is_changed = false, has_callbacks = false;
  std::string hooks, exception;
  owned_callbacks owned;
  const auto pass_hook = [&](const char* name) {
    if (hooks.find(name) != std::string::npos) throw_in(name, exception);
  };
  posthorn::run_options options;
  options.settings = {{"changed", is_changed, "run the next release"},
                      {"callbacks", has_callbacks, "add callbacks that throw"},
                      {"hooks", hooks, "the hooks that throw"},
                      {"exception", exception, "their exception"}};
  options.on_start = [&](posthorn::node& node) {
    pass_hook("on_start");
    if (has_callbacks) add_callbacks(node, owned);
    return posthorn::result<void>{};
  };
  options.on_ready = [&](posthorn::node_ports ports) {
    pass_hook("on_ready");
    if (has_callbacks) add_clients(ports.amqp, owned);
  };
  options.on_stop = [&] {
    owned.clear();
    pass_hook("on_stop");
  };
  const auto make = [&]() -> posthorn::result<posthorn::service> {
    pass_hook("make_service");
    return make_service(is_changed);
  };
  return posthorn::run(argc, argv, make, options);
}
