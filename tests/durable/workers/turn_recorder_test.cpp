// With RECORD_TURNS=1, the handlers of all actors in this test program run on a `turn_recorder`, and `play_turn` applies the
// result. Tests with the tag [in-process] need what only a turn in the node can do.
#include "durable/workers/protocol/turn_recorder.hpp"

#include "bank.capnp.h"
#include "base/random.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "durable/kinds/kind_hook.hpp"
#include "durable/turns/turn.hpp"
#include "durable/workers/protocol/turn_player.hpp"
#include "posthorn/testing.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstdlib>

namespace turn_recorder_test {

using namespace posthorn;

struct reads_of final : workers::turn_reads {
  explicit reads_of(raw_turn& in_node) : real{in_node} {}
  std::string key() override { return real.idempotency_key(); }
  std::optional<std::vector<std::byte>> get(std::string_view map, std::string_view name) override {
    return real.map_get(map, name);
  }
  std::vector<raw_turn::map_entry> page(std::string_view map, std::string_view after,
                                        std::size_t count) override {
    return real.map_page(map, after, count);
  }
  raw_turn& real;
};

void record_and_play(raw_turn& real, const std::function<void(raw_turn&)>& handle) {
  const auto& in = real.context();
  reads_of reads{real};
  workers::turn_recorder recorder{{{in.kind, in.name, in.message, in.state, in.exists},
                                   real.now(),
                                   real.later_caller(),
                                   question_prefix(in.mailbox) + std::to_string(in.number) + "-"},
                                  reads};
  handle(recorder);
  const auto outcome = recorder.finish();
  const workers::fields head{outcome};
  if (head.text("verdict") == "rejected") return real.reject(std::string{head.text("reason")});
  workers::play_turn(outcome, real);
}

void record_all(std::vector<std::shared_ptr<const actor_kind>>& kinds) {
  for (auto& kind : kinds) {
    // The handlers of these kinds are the node's own code.
    if (kind->is_workflow || kind->is_activity() || kind->served || is_internal_actor(kind->name)) continue;
    auto copy = std::make_shared<actor_kind>(*kind);
    for (auto& [type, handler] : copy->handlers) {
      handler = [run = handler](raw_turn& real, std::span<const std::byte> body, body_format format) {
        record_and_play(real, [&](raw_turn& recorder) { run(recorder, body, format); });
      };
    }
    kind = std::move(copy);
  }
}

const bool is_recording = [] {
  const char* const wanted = std::getenv("RECORD_TURNS");
  if (wanted != nullptr && *wanted == '1') before_adding_kinds = record_all;
  return before_adding_kinds != nullptr;
}();

// Runs this many turns of one actor.
void run_turns(int count, const std::function<void(raw_turn&)>& handle) {
  int ended = 0;
  test_node node;
  node.add(durable<bank::Account>("account").on<bank::Ask>([&](turn<bank::Account>& t, bank::Ask::Reader) {
    handle(t.raw());
    ++ended;
  }));
  for (int n = 0; n < count; ++n) (void)node.send<bank::Ask>("account/1");
  node.run();
  CHECK(ended == count);
}

TEST_CASE("handlers run on the recorder if and only if RECORD_TURNS is set", "[recorder]") {
  run_turns(
      1, [](raw_turn& t) { CHECK((dynamic_cast<workers::turn_recorder*>(&t) != nullptr) == is_recording); });
}

TEST_CASE("a recorded turn reads its own writes to a map, and has no node", "[recorder][in-process]") {
  using entry = std::pair<std::string, std::vector<std::byte>>;
  std::map<std::string, std::vector<std::byte>> model;
  std::uint64_t seed = 1;
  const auto any_key = [&] { return std::to_string(next_random(seed) % 20); };
  const auto write = [&](raw_turn& t) {
    const auto choice = next_random(seed) % 50;
    const auto key = any_key();
    if (choice == 0) {
      t.map_clear("m");
      model.clear();
    } else if (choice < 20) {
      t.map_erase("m", key);
      model.erase(key);
    } else {
      detail::with_message<bank::Balance>([&](auto value) { value.setTransfers(choice); },
                                          [&](const typed_message& m) {
                                            t.map_put("m", key, m);
                                            model[key].assign(m.body.begin(), m.body.end());
                                          });
    }
  };
  const auto compare = [&](const raw_turn& t) {
    const auto key = any_key();
    const auto count = next_random(seed) % 6;
    CHECK((t.map_get("m", key) == (model.contains(key) ? std::optional{model.at(key)} : std::nullopt)));
    std::vector<entry> expected{model.upper_bound(key), model.end()}, page;
    expected.resize(std::min(expected.size(), count));
    for (const auto& one : t.map_page("m", key, count)) page.emplace_back(one.key, one.value);
    CHECK((page == expected));
  };
  run_turns(100, [&](raw_turn& real) {
    record_and_play(real, [&](raw_turn& recorder) {
      CHECK_THROWS_AS(recorder.context(), turn_error);
      for (int n = 0; n < 15; ++n) {
        compare(recorder);
        write(recorder);
      }
    });
  });
}

}  // namespace turn_recorder_test
