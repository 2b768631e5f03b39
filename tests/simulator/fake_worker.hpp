// One process of a worker in virtual time. It crashes, freezes, drains and answers late. In some tasks it is careless: it ignores
// `abort`, and goes on after a failed turn with that turn's state.
#pragma once

#include "access/service_manifest.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workers/dispatcher/service_commands.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "tests/simulator/worker_accounts.hpp"
#include "tests/simulator/worker_sites.hpp"

#include <list>

namespace worker_storm {

using tally = std::map<std::string, std::uint64_t>;

// All workers of one history share this.
struct worker_world {
  dice chance;
  tally& seen;
  bool is_traced = false, has_faults = false;
  ms now{0};
  std::map<std::string, int> losses{};              // by message
  std::map<std::string, std::string> key_owners{};  // the message of each idempotency key

  void say(const std::string& what) const {
    if (is_traced) std::fprintf(stderr, "%6ld %s\n", now.count(), what.c_str());
  }
  // Returns true once in `odds` calls, while there are faults.
  bool strikes(const char* fault, std::size_t odds) {
    if (!has_faults || !chance.one_in(odds)) return false;
    ++seen[fault];
    say(std::string{"== "} + fault);
    return true;
  }
};

inline void require(bool holds, const std::string& what) {
  if (!holds) throw posthorn::test_failure{what};
}

class fake_worker {
public:
  using manifest_ptr = std::shared_ptr<const posthorn::service_manifest>;

  fake_worker(worker_world& all, std::size_t at, const site::node_view& view, manifest_ptr release)
      : place{at}, manifest{std::move(release)}, all_{all}, starts_{view.starts} {
    posthorn::workers::register_release(view.node.context(), manifest, [link = link_](const auto& how) {
      link->is_registered = how.has_value();
    });
  }

  const std::size_t place;
  const manifest_ptr manifest;

  [[nodiscard]] bool is_attached() const { return id_ != 0; }
  void drain() {
    if (!std::exchange(is_draining_, true)) out_.push_back({json::object{{"t", "drain"}}});
  }

  // Returns false when the process has ended.
  bool step(const site::node_view& view) {
    if (view.starts != starts_) return false;
    auto& hub = *view.node.context().actors->workers();
    if (!is_attached()) return attach(hub);
    for (auto& next : std::exchange(link_->items, {})) take(std::move(next));
    if (!tasks_.empty() && may_crash() && all_.strikes("crash", 200)) return exit(hub);
    if (all_.now < frozen_until_) return true;
    if (is_draining_ && out_.empty() && (tasks_.empty() || all_.strikes("drain cut short", 20)))
      return exit(hub);
    for (auto& one : tasks_) {
      if (!run(one)) return exit(hub);
    }
    tasks_.remove_if([](const task& one) { return one.has_ended; });
    flush(hub);
    if (all_.strikes("freeze", 600)) frozen_until_ = all_.now + all_.chance.up_to(2500);
    if (all_.strikes("drain", 1000)) drain();
    return true;
  }

private:
  using hub_type = posthorn::workers::worker_hub;

  struct connection final : posthorn::workers::worker_connection {
    bool push(item next) override {
      items.push_back(std::move(next));
      return false;
    }
    void wake() override {}

    std::vector<item> items;
    std::optional<bool> is_registered;
  };

  struct task {
    item given;
    bool is_careless = false, is_aborted = false, is_reading = false, has_ended = false;
    json::object state{};
    std::size_t at = 0;
    std::vector<item> values{};  // of the current turn
    ms busy_until{0};

    [[nodiscard]] std::vector<fields> messages() const { return fields{given}.objects("messages"); }
  };

  static std::string name_of(const fields& message) {
    return json::serialize(parsed(message.body("body")))
        .append(message.text("type"))
        .append(message.text_or("answers"));
  }

  bool attach(hub_type& hub) {
    if (link_->is_registered != true) return !link_->is_registered.has_value();
    const posthorn::workers::credit_limit limit{tasks_max_, all_.chance.one_in(4) ? 500U : 1U << 20U};
    id_ = hub.attach({.manifest = manifest, .credit = {limit, limit, limit}}, link_);
    return true;
  }

  // The node must take a message for poison at its fourth loss, so chance spares it that one.
  [[nodiscard]] bool may_crash() const {
    for (const auto& one : tasks_) {
      for (const auto& message : one.messages()) {
        if (all_.losses[name_of(message)] >= 3) return false;
      }
    }
    return true;
  }

  bool exit(hub_type& hub) {
    for (const auto& one : tasks_) {
      for (const auto& message : one.messages()) ++all_.losses[name_of(message)];
    }
    trace("ends", {});
    hub.detach(id_, /*is_to_blame=*/true);
    return false;
  }

  void take(item next) {
    trace("gets", next);
    const fields head{next};
    if (head.text("t") == "task") {
      const auto is_alike = [&](const task& one) { return fields{one.given}.text("do") == head.text("do"); };
      require(std::cmp_less(std::count_if(tasks_.begin(), tasks_.end(), is_alike), tasks_max_),
              "a task exceeds the credit");
      auto state = head.has("state") ? parsed(head.body("state")).as_object() : json::object{};
      return tasks_.push_back(
          {.given = std::move(next), .is_careless = all_.chance.one_in(2), .state = std::move(state)});
    }
    for (auto& one : tasks_) {
      if (fields{one.given}.text("grant") != head.text("grant")) continue;
      if (head.text("t") == "abort") {
        one.is_aborted = true;
        continue;
      }
      require(std::exchange(one.is_reading, false) && !head.has("error"),
              "unexpected " + json::serialize(next.head));
      one.values.push_back(next);
      if (!head.has("key")) continue;
      const auto name = name_of(one.messages().at(one.at));
      require(all_.key_owners.emplace(head.text("key"), name).first->second == name,
              "two messages share a key");
    }
  }

  // Returns false if a message ends the process.
  bool run(task& one) {
    const auto messages = one.messages();
    while (all_.now >= one.busy_until) {
      if (one.at >= messages.size() || (one.is_aborted && (!one.is_careless || one.is_reading))) {
        send(one, {json::object{{"t", "end"}}});
        one.has_ended = true;
      }
      if (one.has_ended || one.is_reading || all_.chance.one_in(4)) break;
      if (messages[one.at].text("type") == "poison") return false;
      if (all_.strikes("slow turn", 100)) {
        one.busy_until = all_.now + all_.chance.up_to(1500);
      } else {
        run_turn(one, messages[one.at]);
      }
    }
    return true;
  }

  void run_turn(task& one, const fields& message) {
    account_turn turn{one.state, message, one.values,
                      std::string{fields{one.given}.text_or("askPrefix")} + std::to_string(one.at),
                      all_.chance.one_in(2)};
    if (turn.read) {
      turn.read->insert({{"t", "read"}, {"id", ++last_read_}, {"at", one.at}});
      one.is_reading = true;
      return send(one, {std::move(*turn.read)});
    }
    ++all_.seen[one.is_aborted ? "result after abort" : "result"];
    if (fields{turn.outcome}.text("verdict") != "rejected") one.state = std::move(turn.state);
    turn.outcome.head["at"] = one.at++;
    one.values.clear();
    send(one, std::move(turn.outcome));
    if (turn.ends_task && !one.is_careless) one.at = SIZE_MAX;
  }

  void send(const task& about, item next) {
    next.head["grant"] = about.given.head.at("grant");
    out_.push_back(std::move(next));
  }

  void flush(hub_type& hub) {
    if (out_.empty()) return;
    for (const auto& next : out_) trace("sends", next);
    const auto taken = hub.receive(id_, std::exchange(out_, {}));
    require(taken.has_value(), taken ? "" : "the node refuses a frame: " + taken.error().text);
  }

  void trace(const char* verb, const item& what) const {
    if (!all_.is_traced) return;
    auto line = "worker " + std::to_string(id_) + " at node " + std::to_string(place + 1) + " " + verb + " " +
                json::serialize(what.head);
    for (const auto& body : what.bodies) line += " " + body;
    all_.say(line);
  }

  worker_world& all_;
  const unsigned starts_;
  const std::size_t tasks_max_ = 1 + all_.chance.below(6);
  std::shared_ptr<connection> link_ = std::make_shared<connection>();
  posthorn::workers::worker_id id_ = 0;
  std::list<task> tasks_;
  std::vector<item> out_;
  ms frozen_until_{0};
  int last_read_ = 0;
  bool is_draining_ = false;
};

}  // namespace worker_storm
