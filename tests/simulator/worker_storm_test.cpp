// A ledger in workers stays exact while workers and nodes fail: tests/README.md.
#include "actors/supervisor.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "tests/simulator/fake_worker.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstdlib>

namespace worker_storm {

using posthorn::envelope_ptr;
using posthorn::field_value;
using posthorn::raw_turn;
template <class T>
using pending = std::future<posthorn::result<T>>;
using replies_by_id = std::map<std::string, std::set<std::string>>;

posthorn::typed_message in_json(std::string_view type, std::string_view body) {
  return {std::string{type}, std::as_bytes(std::span{body}), posthorn::body_format::json};
}

// Returns nullopt unless the call has just ended.
template <class T>
std::optional<posthorn::result<T>> outcome_of(pending<T>& call) {
  if (!call.valid() || call.wait_for(0s) != std::future_status::ready) return std::nullopt;
  try {
    return call.get();
  } catch (const std::future_error&) {
    return posthorn::result<T>{posthorn::overloaded("the node has crashed")};
  }
}

// An actor in process passes each operation on, because a test's client cannot set headers. It also collects the replies.
kind_ptr teller(replies_by_id& replies) {
  auto kind = std::make_shared<posthorn::actor_kind>();
  kind->name = "teller";
  kind->handlers["pass"] = [](raw_turn& turn, std::span<const std::byte> body, auto format) {
    const item wish{parsed(body).as_object()};
    const fields head{wish};
    const auto id = std::to_string(head.number("id"));
    posthorn::field_table headers;
    headers.add(head.flag("keyed") ? "x-idempotency-key" : "x-once-sender", field_value::of_string(id));
    if (!head.flag("keyed")) headers.add("x-once-number", field_value::of_int(1));
    for (auto left = head.number("copies"); left > 0; --left)
      turn.post_raw(head.text("to"), {std::string{head.text("type")}, body, format},
                    {.correlation = id, .with_reply_to = head.flag("keyed"), .headers = &headers});
  };
  for (const char* type : {"posthorn.result", "posthorn.error"}) {
    kind->handlers[type] = [&replies](raw_turn& turn, std::span<const std::byte> body, auto) {
      replies.at(std::string{turn.correlation_id().value()}).insert(json::serialize(parsed(body)));
    };
  }
  return kind;
}

class history {
public:
  history(const site_settings& settings, bool is_cluster, tally& seen)
      : all_{{settings.seed}, seen, settings.is_traced} {
    if (is_cluster) {
      nodes_ = std::make_unique<cluster_site>(settings, teller(replies_));
    } else {
      nodes_ = std::make_unique<standalone_site>(settings, teller(replies_));
    }
  }

  // Returns a hash of all steps. Throws if a check fails.
  std::uint64_t play() {
    deploy(1);
    await("the workers connect", [this] {
      return std::all_of(workers_.begin(), workers_.end(),
                         [](const auto& one) { return one && one->is_attached(); });
    });
    storm();
    await("all operations are confirmed", [this] { return unconfirmed_.empty(); });
    await("all requests have a reply", [this] {
      return std::none_of(replies_.begin(), replies_.end(),
                          [](const auto& one) { return one.second.empty(); });
    });
    await("the poison message is dead-lettered", [this] { return take_dead_letter(); });
    await("the balances are exact and all asks have ended", [this] { return is_exact(); });
    for (int n = 0; n < 200; ++n) step();
    while (take_dead_letter()) continue;
    require(is_exact(), "ledger: a balance has changed after the end");
    for (const auto& [id, replies] : replies_)
      require(replies.size() == 1, "ledger: request " + id + " has different replies");
    return nodes_->hash();
  }

private:
  static constexpr std::size_t storm_steps = 1500;

  struct operation {
    std::string body;
    pending<void> sent{};
  };
  struct account {
    std::int64_t expected = 0;
    std::int64_t balance = 0, turns = 0, asks = 0;  // by the last query
    pending<envelope_ptr> query{};
  };

  static std::string account_name(std::size_t index) { return "account/" + std::to_string(index); }
  std::optional<site::node_view> any_node() { return nodes_->at(all_.chance.below(nodes_->size())); }

  void deploy(int release) {
    const auto idle_after = all_.chance.one_in(2) ? 50 : 60'000;
    auto manifest = posthorn::parse_manifest(accounts_manifest(release, idle_after, all_.chance.one_in(4)));
    require(manifest.has_value(), manifest ? "" : manifest.error().text);
    release_ = std::make_shared<posthorn::service_manifest>(std::move(*manifest));
  }

  void storm() {
    static constexpr std::array types{"deposit", "deposit", "deposit", "send", "ask", "later", "flaky",
                                      "keyed",   "refuse",  "close",   "arm",  "arm", "disarm"};
    auto& chance = all_.chance;
    const auto poison_at = chance.below(storm_steps), deploy_at = chance.below(2 * storm_steps);
    all_.has_faults = true;
    for (std::size_t n = 0; n < storm_steps; ++n) {
      const auto to = chance.below(accounts_.size());
      for (auto left = chance.one_in(25) ? 1 + chance.below(6) : 0; left > 0; --left)
        begin(types.at(chance.below(types.size())), to);
      if (n == poison_at) begin("poison", to);
      if (n == deploy_at) deploy(2);
      if (const auto view = any_node(); view && all_.strikes("actor killed", 400))
        (void)view->node.tree().kill("/actors/" + account_name(to));
      nodes_->disturb(chance);
      step();
    }
    all_.has_faults = false;
    nodes_->end_faults();
  }

  void begin(std::string_view type, std::size_t to) {
    auto& chance = all_.chance;
    const auto other = chance.below(accounts_.size());
    const auto amount = static_cast<std::int64_t>(1 + chance.below(1'000'000));
    // A rejected message without a caller would be a dead letter, too.
    const bool is_keyed = type == "refuse" || chance.one_in(2);
    if (type == "deposit" || type == "later" || type == "flaky" || type == "keyed")
      accounts_.at(to).expected += amount;
    if (type == "send" || type == "ask") {
      accounts_.at(to).expected -= amount;
      accounts_.at(other).expected += amount;
    }
    const json::object wish{
        {"id", ++last_id_},       {"type", type},
        {"to", account_name(to)}, {"other", account_name(other)},
        {"amount", amount},       {"delay", chance.below(400)},
        {"keyed", is_keyed},      {"copies", type != "poison" && chance.one_in(4) ? 2 : 1}};
    if (is_keyed) replies_.try_emplace(std::to_string(last_id_));
    unconfirmed_.push_back({json::serialize(wish)});
  }

  void step() {
    all_.now = nodes_->time();
    unconfirmed_.remove_if([this](operation& one) {
      if (const auto how = outcome_of(one.sent)) return how->has_value();
      if (const auto view = one.sent.valid() ? std::nullopt : any_node())
        one.sent = view->calls.send_raw("teller/1", in_json("pass", one.body));
      return false;
    });
    for (std::size_t index = 0; index < accounts_.size(); ++index) audit(index);
    for (auto& worker : workers_) supervise(worker);
    nodes_->pass(10ms);
  }

  void supervise(std::optional<fake_worker>& worker) {
    const auto place = worker ? worker->place : all_.chance.below(nodes_->size());
    const auto view = nodes_->at(place);
    if (!view) return;
    if (worker && worker->manifest != release_ && all_.chance.one_in(50)) worker->drain();
    if (worker && !worker->step(*view)) worker.reset();
    if (!worker && all_.chance.one_in(15)) worker.emplace(all_, place, *view, release_);
  }

  void audit(std::size_t index) {
    auto& one = accounts_.at(index);
    if (const auto view = !one.query.valid() && all_.chance.one_in(40) ? any_node() : std::nullopt)
      one.query = view->calls.ask_raw(account_name(index), in_json("audit", std::to_string(++last_id_)), 3s);
    const auto reply = outcome_of(one.query);
    if (!reply || !*reply) return;
    const auto report = parsed((**reply)->body());
    if (report.is_string()) return;  // It is an error, such as a timeout.
    const auto about = "ledger: " + account_name(index) + " " + json::serialize(report);
    all_.say(about + " will have " + std::to_string(one.expected));
    require(report.at("sum") == report.at("balance"), about + " differs from its map");
    require(report.at("wrong_rings") == 0, about + " has had a cancelled timer");
    require(report.at("turns").as_int64() >= one.turns, about + " has lost a turn that a query saw");
    one.turns = report.at("turns").as_int64();
    one.balance = report.at("balance").as_int64();
    one.asks = report.at("asks").as_int64();
    ++all_.seen["query"];
  }

  [[nodiscard]] bool is_exact() const {
    return std::all_of(accounts_.begin(), accounts_.end(),
                       [](const account& one) { return one.balance == one.expected && one.asks == 0; });
  }

  // It passes over late replies, because many asks of the storm time out.
  bool take_dead_letter() {
    for (;;) {
      auto call = nodes_->at(0).value().calls.take("account.dead");
      await("the dead letters are readable", [&] { return call.wait_for(0s) == std::future_status::ready; });
      const auto letter = call.get();
      if (!letter || !*letter) return false;
      if (posthorn::is_late_reply_to(**letter, posthorn::last_queue_of(**letter).value_or(""))) continue;
      require(text_property((*letter)->properties(), posthorn::property::type) == "poison",
              "another message is dead-lettered: " + json::serialize(parsed((*letter)->body())));
      return true;
    }
  }

  void await(const std::string& what, const std::function<bool()>& is_done) {
    for (const auto end = nodes_->time() + 2min; !is_done(); step())
      require(nodes_->time() < end, "waited in vain until " + what);
  }

  worker_world all_;
  replies_by_id replies_;
  std::unique_ptr<site> nodes_;
  fake_worker::manifest_ptr release_;
  std::vector<std::optional<fake_worker>> workers_{1 + all_.chance.below(3)};
  std::list<operation> unconfirmed_;
  std::array<account, 4> accounts_{};
  int last_id_ = 0;
};

// Returns an empty text if all checks pass.
std::string failure_of(const site_settings& settings, bool is_cluster, tally& seen) {
  try {
    history{settings, is_cluster, seen}.play();
    return {};
  } catch (const std::exception& e) {
    return e.what();
  }
}

void play_histories(bool is_cluster, std::uint64_t usual_count) {
  const char *const given_seed = std::getenv("SIMULATOR_SEED"), *const given_count =
                                                                    std::getenv("SIMULATOR_COUNT");
  const std::uint64_t first = given_seed != nullptr ? std::stoull(given_seed) : 1;
  const bool is_traced = given_seed != nullptr && given_count == nullptr;
  const std::uint64_t count = given_count != nullptr ? std::stoull(given_count) : is_traced ? 1 : usual_count;
  tally seen;
  for (auto seed = first; seed < first + count; ++seed) {
    INFO("SIMULATOR_SEED=" << seed);
    CHECK(failure_of({.seed = seed, .is_traced = is_traced}, is_cluster, seen) == "");
  }
  for (const char* event :
       {"crash", "freeze", "drain", "slow turn", "result after abort", "result", "query"}) {
    INFO(event);
    if (count >= 10) CHECK(seen[event] > 0);
  }
}

TEST_CASE("a ledger stays exact while its workers and their node fail", "[workers-node]") {
  play_histories(false, 1 + POSTHORN_SIMULATOR_COUNT / 10);
}

TEST_CASE("a ledger stays exact while its workers and their cluster fail", "[workers-cluster]") {
  play_histories(true, 1 + POSTHORN_SIMULATOR_COUNT / 30);
}

TEST_CASE("a seed repeats a history with workers", "[workers-checks]") {
  tally seen;
  for (const bool is_cluster : {false, true}) {
    const auto first = history{{}, is_cluster, seen}.play();
    CHECK(history{{}, is_cluster, seen}.play() == first);
  }
}

TEST_CASE("the ledger finds a node that applies the results of ended grants", "[workers-checks]") {
  // About every third history shows the defect, and any change to the node changes which ones do. The search
  // ends at the first. The chance that all of these miss it is below 1 in 100,000.
  constexpr std::uint64_t seed_max = 30;
  tally seen;
  for (const bool is_cluster : {false, true}) {
    CAPTURE(is_cluster);
    site_settings settings{.defect = "no_grant_check"};
    while (!failure_of(settings, is_cluster, seen).starts_with("ledger: "))
      REQUIRE(++settings.seed <= seed_max);
    CHECK(failure_of({.seed = settings.seed}, is_cluster, seen) == "");
  }
}

}  // namespace worker_storm
