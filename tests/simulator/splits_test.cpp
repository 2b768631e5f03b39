// Shards are split while clients publish to their actors, actors send to each other, and faults happen.
//
// A client sends numbers to "first/ID", which passes each on to a "second/ID". Both count what breaks a promise in
// their states, so only committed turns count.
#include "cluster/succession/successions.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/properties.hpp"
#include "tests/simulator/trial.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

#include <sstream>

namespace posthorn::cluster::simulated::splits {

namespace {

constexpr std::uint64_t actor_count = 8;

// A flat Cap'n Proto message whose root has three words.
struct tally {
  std::uint64_t segments = std::uint64_t{4} << 32U, root = std::uint64_t{3} << 32U;
  std::uint64_t count = 0, repeated = 0, overtaken = 0;

  static tally in(std::span<const std::byte> bytes) {
    tally out;
    if (bytes.size() == sizeof out) std::memcpy(&out, bytes.data(), sizeof out);
    return out;
  }
  [[nodiscard]] std::span<const std::byte> bytes() const { return std::as_bytes(std::span{this, 1}); }
};

// A message is "SENDER NUMBER", and the numbers of a sender grow. Returns the actor's new count.
std::uint64_t count_message(raw_turn& turn, std::span<const std::byte> body) {
  const std::string text{reinterpret_cast<const char*>(body.data()), body.size()};
  std::string sender;
  std::uint64_t number = 0;
  std::istringstream{text} >> sender >> number;
  auto state = tally::in(turn.state_bytes());
  ++state.count;
  if (turn.map_get("seen", text)) {
    ++state.repeated;
  } else if (const auto last = turn.map_get("last", sender); last && tally::in(*last).count > number) {
    ++state.overtaken;
  }
  const tally value{.count = number};
  turn.map_put("seen", text, {"", value.bytes()});
  turn.map_put("last", sender, {"", value.bytes()});
  turn.set_state_bytes({state.bytes().begin(), state.bytes().end()});
  return state.count;
}

std::shared_ptr<const actor_kind> kind_named(const std::string& name) {
  const auto kind = std::make_shared<actor_kind>();
  kind->name = name;
  kind->idle_after = 200ms;
  kind->handlers["Number"] = [passes_on = name == "first"](raw_turn& turn, std::span<const std::byte> body,
                                                           body_format format) {
    const auto count = count_message(turn, body);
    const auto text = turn.self() + ' ' + std::to_string(count);
    if (passes_on)
      turn.send_raw("second/" + std::to_string(count % actor_count),
                    {"Number", std::as_bytes(std::span{text}), format});
  };
  return kind;
}

class split_trial {
public:
  explicit split_trial(trial& run) : run_{run}, all_{run.all}, senders_(all_.machines.size()) {}
  split_trial(const split_trial&) = delete;
  split_trial& operator=(const split_trial&) = delete;

  void begin() {
    run_.begin();
    // The kinds share a group or have one each, but never that of the trial's own kind.
    std::vector<std::size_t> homes;
    for (std::size_t place = 0; place < senders_.size(); ++place) {
      if (all_.at(0).node->access()->home_of_kind("counter") != all_.at(place).node->context().number)
        homes.push_back(place);
    }
    for (const auto* kind : {"first", "second"}) {
      const auto home = homes[all_.time.chance.below(2)];
      run_.administrate(home, claim_kind{kind, all_.at(home).node->context().number});
    }
    run_.await("the groups form", 20s, [this] {
      return all_.is_whole() && std::all_of(all_.machines.begin(), all_.machines.end(), [](const auto& one) {
               return one.running->node->access()->placement_of("second") != nullptr;
             });
    });
    all_.on_ready = [this, before = all_.on_ready](process& node) {
      before(node);
      connect(node);
    };
    all_.on_ending = [this, before = all_.on_ending](process& node) {
      before(node);
      senders_[node.place] = {};
    };
    for (const auto& one : all_.machines) connect(*one.running);
    tick();
  }

  // The request may be lost with its node.
  void reshard(const char* kind, std::uint32_t count) {
    auto* const node = all_.machines[all_.time.chance.below(senders_.size())].running;
    if (node == nullptr || !node->is_ready) return;
    all_.time.say("== " + name_at(node->place) + " asks for " + std::to_string(count) + " shards of " + kind);
    node->wires->post([this, node, kind, count] {
      node->part->successors().split(kind, count, [this](const result<bool>& how) {
        if (!how) all_.time.say(how.error().text);
      });
    });
  }

  void finish(std::uint32_t shard_count) {
    all_.mend();
    for (const auto* kind : {"first", "second"}) {
      run_.await("a split ends", 120s, [&] {
        all_.start_all();
        if (!all_.is_whole()) return false;
        reshard(kind, shard_count);
        return all_.at(0).node->access()->placement_of(kind)->groups.size() == shard_count;
      });
    }
    is_sending_ = false;
    run_.finish();
    all_.run_until(10s, [this] { return problem().empty(); });
    if (const auto found = problem(); !found.empty())
      all_.time.fail(found.c_str(), "see the states of the actors");
    all_.time.totals["numbers confirmed"] += confirmed_.size();
  }

private:
  struct sender {
    connection_id id{};
    connection_actor self{};
    std::string name{};
    std::uint64_t last = 0;
  };

  void connect(process& node) {
    auto& context = node.node->context();
    if (const auto added = context.actors->add({kind_named("first"), kind_named("second")}); !added)
      all_.time.fail("a kind can be added", added.error().text);
    auto& own = senders_[node.place] = {node_context::next_id<connection_id>(context.last_connection)};
    own.name = "client" + std::to_string(++sender_count_);
    own.self = node.node->system().spawn(
        [this, name = own.name](connection_actor::pointer) -> connection_actor::behavior_type {
          return {[](deliver&) {},
                  [this, name](settled& come) {
                    for (const auto& range : come.settlements) {
                      for (auto number = range.first; number <= range.last && !range.rejected; ++number)
                        confirmed_.emplace(name, number);
                    }
                  },
                  [](reply&) {},
                  [](consumer_cancelled&) {},
                  [](close_connection&) {},
                  [](alarm_changed&) {}};
        });
  }

  static std::string receiver_of(std::uint64_t number) {
    return "first/" + std::to_string(number % actor_count);
  }

  void tick() {
    if (!is_sending_) return;
    // Pauses between bursts keep a history short.
    all_.after(all_.time.chance.one_in(12) ? all_.time.chance.up_to(200) : all_.time.chance.up_to(3),
               [this] { tick(); });
    const auto place = all_.time.chance.below(senders_.size());
    auto& from = senders_[place];
    if (!from.self || !all_.at(place).runs()) return;
    basic_properties properties;
    properties.delivery_mode = std::uint8_t{2};
    properties.content_type = "application/json";
    properties.type = "Number";
    std::string encoded;
    encode_properties(properties, encoded);
    const auto number = ++from.last;
    const auto body = from.name + ' ' + std::to_string(number);
    auto message = make_envelope("", receiver_of(number), std::as_bytes(std::span{encoded}), true,
                                 std::as_bytes(std::span{body}));
    all_.at(place)
        .node->context()
        .actors->find(receiver_of(number))
        ->post(
            publish_batch{from.self, from.id, {{std::move(message), {from.id.value << 16U | 1U}, number}}});
  }

  [[nodiscard]] const store* store_with(const std::string& actor) const {
    const auto* const leader = all_.leader_of(all_.at(0).node->access()->group_of_actor(actor));
    return leader != nullptr ? &leader->node->context().store : nullptr;
  }

  [[nodiscard]] std::string problem() const {
    std::map<std::string, tally> totals;
    for (const std::string kind : {"first/", "second/"}) {
      for (std::uint64_t id = 0; id < actor_count; ++id) {
        const auto name = kind + std::to_string(id);
        if (store_with(name) == nullptr) return "every shard has a leader";
        const auto state = store_with(name)->read_state(actor_registry::path_of(name)).value();
        const auto one = tally::in(state.value_or(actor_state{}).state);
        if (one.repeated != 0) return "no message is handled twice";
        if (one.overtaken != 0) return "messages keep their order";
        totals[kind].count += one.count;
      }
    }
    for (const auto& [name, number] : confirmed_) {
      const auto key = std::string{"mseen"} + '\0' + name + ' ' + std::to_string(number);
      const auto path = actor_registry::path_of(receiver_of(number));
      const auto found = store_with(receiver_of(number))->read_entries({path, key, key, 1}).value();
      if (found.empty() || found.front().key != key) return "no confirmed message is lost";
    }
    return totals["first/"].count == totals["second/"].count ? "" : "no message between actors is lost";
  }

  trial& run_;
  world& all_;
  std::vector<sender> senders_;  // by place
  std::set<std::pair<std::string, std::uint64_t>> confirmed_;
  unsigned sender_count_ = 0;
  bool is_sending_ = true;
};

timeline history_of_splits(std::uint64_t seed, const std::string& defect = {}) {
  std::optional<split_trial> splits;
  trial run{seed, seed % 4 == 0 ? 5U : 3U};
  run.all.defect = defect;
  run.all.time.is_traced = std::getenv("SIMULATOR_TRACE") != nullptr;
  run.outcome_of([&](trial&) {
    auto& chance = run.all.time.chance;
    if (chance.one_in(2)) run.all.store_limits.slice_size = 500 + chance.below(4000);
    if (chance.one_in(2)) run.all.store_limits.delay = 50ms + chance.up_to(300);
    splits.emplace(run).begin();
    run.all.run_for(200ms);
    for (std::uint32_t count = 2; count <= 4; ++count) {
      if (!chance.one_in(4)) run.all.mend();
      splits->reshard(chance.one_in(2) ? "first" : "second", count);
      // Outboxes are actors, so this leaves messages in them.
      if (auto* const node = run.all.machines[chance.below(run.all.machines.size())].running;
          node != nullptr && chance.one_in(2))
        node->actors_stand_until = run.all.time.now + chance.up_to(400);
      run.all.run_for(chance.up_to(chance.one_in(2) ? 60 : 300));
      if (defect.empty()) harm(run, /*may_wipe=*/false);
      run.all.run_for(chance.up_to(1500));
    }
    splits->finish(4);
  });
  return run.all.time;
}

std::uint64_t seed_setting(const char* variable, std::uint64_t otherwise) {
  const char* const text = std::getenv(variable);
  return text != nullptr ? std::stoull(text) : otherwise;
}

}  // namespace

TEST_CASE("a split loses, repeats and reorders nothing in any history", "[splits]") {
  const auto first = seed_setting("SIMULATOR_SEED", Catch::getSeed());
  const auto count = seed_setting("SIMULATOR_COUNT", 2 + POSTHORN_SIMULATOR_COUNT / 15);
  for (auto seed = first; seed < first + count; ++seed) {
    INFO("again: SIMULATOR_TRACE=1 SIMULATOR_COUNT=1 SIMULATOR_SEED="
         << seed << " build/tests/simulator_test '[splits]'");
    auto history = history_of_splits(seed);
    CHECK(history.failure == std::string{});
    if (history.failure.empty()) CHECK(history.totals["numbers confirmed"] > 20);
  }
}

TEST_CASE("whole nodes show each defect in a split", "[defects]") {
  const std::pair<std::string, std::string> defects[] = {
      {"split_undrained", "no message between actors is lost"},
      {"split_renumbers", "no message is handled twice"},
      {"split_overtakes", "messages keep their order"}};
  for (const auto& [defect, promise] : defects) {
    std::string found;
    for (std::uint64_t seed = 1; seed <= 30 && found.empty(); ++seed)
      found = history_of_splits(seed, defect).failure;
    INFO(defect);
    CHECK(found.substr(0, found.find(':')) == promise);
  }
}

}  // namespace posthorn::cluster::simulated::splits
