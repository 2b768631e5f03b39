// Three simulated nodes with queues for transfers, and a client on each.
//
// Node N leads the group of the quorum queues "inN" and "outN", and owns the classic queues "plain-inN" and "plain-outN".
#pragma once

#include "durable/turns/turn.hpp"
#include "tests/simulator/transfer_client.hpp"
#include "tests/simulator/trial.hpp"

namespace posthorn::cluster::simulated::transfers {

class transfer_trial {
public:
  static constexpr std::size_t node_count = 3;

  explicit transfer_trial(std::uint64_t seed) : run{seed, node_count} {
    all.on_ready = [this](process& node) {
      present_.at(node.place) = &clients_.emplace_back(all.time, book, *node.node);
      if (has_begun_) add_auditor(node);
    };
    all.on_ending = [this](const process& node) {
      if (auto* one = std::exchange(present_.at(node.place), nullptr)) one->end();
    };
  }
  ~transfer_trial() { crash_all(); }
  transfer_trial(const transfer_trial&) = delete;
  transfer_trial& operator=(const transfer_trial&) = delete;

  trial run;
  world& all = run.all;
  transfer_ledger book;

  // Returns null while the node is down.
  [[nodiscard]] transfer_client* client(std::size_t place) const { return present_.at(place); }

  void crash_all() {
    for (std::size_t place = 0; place < node_count; ++place) all.crash(place);
  }

  void begin(std::size_t coins_per_source = 4) {
    mend();
    run.administrate(1, claim_kind{"auditor", all.at(1).node->context().number});
    run.administrate(1, keeping_on_one_node());
    declare_queues();
    mend();
    for (std::size_t place = 0; place < node_count; ++place) {
      auto& node = all.at(place);
      add_auditor(node);
      const auto source = "in" + std::to_string(place);
      const auto group = port_of(*client(place)->find(source)).group;
      if (!node.has_lease(group)) run.hand_over(group, place);
      for (const auto& name : {source, "plain-" + source}) client(place)->mint(name, coins_per_source);
      run.await("the coins are stored", 10s,
                [&] { return node.has_lease(group) && client(place)->is_idle(); });
    }
    has_begun_ = true;
  }

  // Ends all faults, waits for all transactions, reads the queues, and checks the ledger.
  void finish() {
    mend();
    wait_up_to(90s, [this] { return unfinished_work().empty(); });
    const auto left = unfinished_work();
    for (const auto& [name, place] : homes_) client(place)->read(name);
    all.run_for(500ms);
    wait_up_to(10s, [this] { return !book.check(); });
    if (const auto broken = book.check()) all.time.fail(broken->rule, broken->detail + "; " + left);
    if (!left.empty()) all.time.fail("every transaction ends", left);
  }

  void mend() {
    all.mend();
    run.await("the cluster is whole", 30s, [this] {
      all.start_all();
      return all.is_whole();
    });
  }

private:
  void wait_up_to(ms limit, const std::function<bool()>& is_done) {
    for (const auto end = all.time.now + limit; all.time.now < end && !is_done();) all.run_for(100ms);
  }

  void declare(const std::string& name, std::size_t place, const char* type, field_table arguments = {}) {
    arguments.add("x-queue-type", field_value::of_string(type));
    homes_[name] = place;
    client(place)->declare(name, arguments);
    run.await("a queue can be declared", 10s, [&] {
      return std::all_of(present_.begin(), present_.end(),
                         [&](const auto* one) { return one->find(name) != nullptr; });
    });
  }

  void declare_queues() {
    const field_table source{{"x-delivery-limit", field_value::of_int(1000)},
                             {"x-dead-letter-exchange", field_value::of_string("")},
                             {"x-dead-letter-routing-key", field_value::of_string("dead")}};
    const auto limited_to = [](std::int32_t length) {
      return field_table{{"x-max-length", field_value::of_int(length)},
                         {"x-overflow", field_value::of_string("reject-publish")}};
    };
    for (std::size_t place = 0; place < node_count; ++place) {
      const auto suffix = std::to_string(place);
      declare("in" + suffix, place, "quorum", source);
      declare("out" + suffix, place, "quorum", place == 1 ? limited_to(100'000) : field_table{});
      declare("plain-in" + suffix, place, "classic", source);
      declare("plain-out" + suffix, place, "classic");
    }
    declare("stream", 0, "stream");
    declare(audited_queue, 1, "quorum");
    declare("dead", 2, "quorum");
    declare("full", 2, "classic", limited_to(1));  // A transfer has two entries.
  }

  void add_auditor(const process& node) {
    const auto kind = std::make_shared<actor_kind>();
    kind->name = "auditor";
    kind->idle_after = 200ms;
    kind->handlers["Entry"] = [](raw_turn& turn, std::span<const std::byte> body, body_format format) {
      turn.send_raw(audited_queue, {"Entry", body, format});
    };
    if (const auto added = node.node->context().actors->add({kind}); !added)
      all.time.fail("a kind can be added", added.error().text);
  }

  [[nodiscard]] std::string unfinished_work() const {
    for (std::size_t place = 0; place < node_count; ++place) {
      const auto& node = all.at(place);
      if (!client(place)->is_idle()) return "the client of " + name_at(place) + " waits";
      if (!node.node->context().transaction_manager->unfinished().empty())
        return name_at(place) + " has a record";
      if (node.part->outbox_count() != 0) return "an outbox of " + name_at(place) + " has messages";
    }
    for (const auto& [name, place] : homes_) {
      const auto port = serving_port(name, place);
      if (!port) return name + " has no leader";
      if (port->held != 0 || port->admitted != 0) return name + " has unacked messages or a reservation";
    }
    return {};
  }

  [[nodiscard]] std::shared_ptr<queue_port> serving_port(const std::string& name, std::size_t home) const {
    auto& port = port_of(*client(home)->find(name));
    if (!port.is_replicated()) return port.shared_from_this();
    const auto* leader = all.leader_of(port.group);
    return leader == nullptr ? nullptr : port_of(*client(leader->place)->find(name)).led.load();
  }

  std::deque<transfer_client> clients_;
  std::array<transfer_client*, node_count> present_{};
  std::map<std::string, std::size_t> homes_;
  bool has_begun_ = false;
};

}  // namespace posthorn::cluster::simulated::transfers
