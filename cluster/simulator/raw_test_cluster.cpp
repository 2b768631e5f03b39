#include "cluster/simulator/raw_test_cluster.hpp"

#include "broker/interfaces/metadata_log.hpp"
#include "cluster/actors/actor_requests.hpp"
#include "cluster/simulator/program_cluster.hpp"
#include "durable/actor_registry.hpp"

namespace posthorn {

using namespace std::chrono_literals;

class raw_test_cluster::impl : public cluster::simulated::program_cluster {
public:
  using program_cluster::program_cluster;
  using ms = std::chrono::milliseconds;

  static constexpr ms wait_time_max = 1min, quiet_time = 500ms;

  // Returns `via` as a place, or for 0 that of a node that is up. Returns nullopt if that node has no client.
  std::optional<std::size_t> choose_place(int via) {
    std::vector<std::size_t> places;
    for (std::size_t place = 0; place < all.machines.size(); ++place) {
      if (via == 0 ? is_up(place) : place == place_of(via) && client_at(place) != nullptr)
        places.push_back(place);
    }
    if (places.empty()) return std::nullopt;
    const auto place = places[all.time.chance.below(places.size())];
    all.at(place).set_clock();
    return place;
  }

  // `send` starts the call, and stores its future.
  test_outcome call(int via, test_outcome::state wanted,
                    const std::function<void(client&, test_outcome::state&)>& send) {
    wanted.replay = replay;
    const test_outcome out{std::make_shared<test_outcome::state>(std::move(wanted))};
    const auto place = choose_place(via);
    if (!place) {
      out.state_->on_error(refused(via == 0 ? "no node is up" : "node " + std::to_string(via) + " is down"));
      return out;
    }
    send(*client_at(*place), *out.state_);
    // A node with current metadata rejects a call at once only for a mistake of the test.
    if (out.refused() && lease_of(all.at(*place).node->context().schema) == lease_state::held)
      fail(out.reason());
    if (open_.size() == open_.capacity()) forget_decided();
    open_.push_back(out);
    return out;
  }

  // Makes a request through any node, and runs until it is done.
  template <class T>
  result<T> request(const std::function<std::future<result<T>>(client&)>& make) {
    std::optional<std::size_t> place;
    if (!poll_until(wait_time_max, [&] { return (place = choose_place(0)).has_value(); }))
      fail("no node is up");
    auto answer = make(*client_at(*place));
    if (!run_until(wait_time_max, [&] { return answer.wait_for(0s) == std::future_status::ready; }))
      fail("the request was not done after a minute of virtual time");
    try {
      auto how = answer.get();
      if (!how) fail(how.error().text);
      return how;
    } catch (const std::future_error&) {
      fail("node " + std::to_string(*place + 1) + " crashed during the request");
    }
  }

  void settle(ms limit, bool waits_for_replies) {
    auto count = moved_message_count();
    auto quiet_since = all.time.now;
    poll_until(limit, [&] {
      const auto before = std::exchange(count, moved_message_count());
      if (before != count || is_busy(waits_for_replies)) quiet_since = all.time.now;
      return all.time.now - quiet_since >= quiet_time;
    });
  }

  // Null while no node both leads the actor's group and has caught up with its log.
  [[nodiscard]] const node_context* leader_for(std::string_view name) const {
    for (const auto* one : ready_nodes()) {
      const auto& node = one->node->context();
      const auto group = node.actors->group_of(name);
      if (group != group_id{} && one->has_lease(group) && node.actors->lead_of(group)) return &node;
    }
    return nullptr;
  }

  [[nodiscard]] std::vector<const cluster::simulated::process*> ready_nodes() const {
    std::vector<const cluster::simulated::process*> out;
    for (const auto& one : all.machines) {
      if (one.running != nullptr && one.running->is_ready) out.push_back(one.running);
    }
    return out;
  }

private:
  void forget_decided() {
    std::erase_if(open_, [](const test_outcome& one) { return !one.is_open(); });
  }

  [[nodiscard]] std::uint64_t moved_message_count() const {
    std::uint64_t count = 0;
    for (const auto* one : ready_nodes()) {
      const auto totals = one->node->totals();
      count += totals.published + totals.delivered + totals.acknowledged;
    }
    return count;
  }

  [[nodiscard]] bool is_busy(bool counts_replies) {
    forget_decided();
    for (const auto& one : open_) {
      if (counts_replies || one.state_->sent.valid()) return true;
    }
    for (const auto* one : ready_nodes()) {
      if (one->runs() && one->part->outbox_count() != 0) return true;
    }
    return !all.has_leaders();
  }

  std::vector<test_outcome> open_;
};

raw_test_cluster::raw_test_cluster(const test_cluster_settings& settings)
    : impl_{std::make_unique<impl>(settings)} {}

raw_test_cluster::~raw_test_cluster() = default;

// --- time ---

void raw_test_cluster::run() { impl_->settle(10s, /*waits_for_replies=*/false); }

void raw_test_cluster::advance(std::chrono::milliseconds time) {
  check(time >= 0ms, "cannot advance by a negative time");
  impl_->run_for(time);
}

bool raw_test_cluster::run_until(const std::function<bool()>& is_done, std::chrono::milliseconds within) {
  bool is_reached = false;
  impl_->naming_seed([&] { is_reached = impl_->poll_until(within, is_done); });
  return is_reached;
}

std::int64_t raw_test_cluster::now() const noexcept {
  return (cluster::simulated::year_2030 + impl_->all.time.now).count();
}

// --- faults ---

void raw_test_cluster::crash(int node) { impl_->all.crash(impl_->place_of(node)); }

void raw_test_cluster::restart(int node) { impl_->restart(impl_->place_of(node)); }

void raw_test_cluster::pause(int node) { impl_->all.freeze(impl_->place_of(node), true); }

void raw_test_cluster::resume(int node) { impl_->all.freeze(impl_->place_of(node), false); }

void raw_test_cluster::partition(const std::vector<int>& side, const std::vector<int>& other_side) {
  check(!side.empty() && !other_side.empty(), "each side of a partition needs a node");
  std::vector<std::pair<std::size_t, std::size_t>> links;
  for (const int one : side) {
    for (const int other : other_side) {
      links.emplace_back(impl_->place_of(one), impl_->place_of(other));
      check(one != other, "node " + std::to_string(one) + " cannot be on both sides of a partition");
    }
  }
  for (const auto& [one, other] : links) {
    impl_->all.cut(one, other);
    impl_->all.cut(other, one);
  }
}

void raw_test_cluster::heal() { impl_->all.heal(); }

void raw_test_cluster::repair() { impl_->repair(); }

storm_report raw_test_cluster::storm(std::chrono::milliseconds time,
                                     const std::function<void()>& now_and_then,
                                     std::chrono::milliseconds interval) {
  check(!impl_->faults, "cannot start a storm during a storm");
  check(time >= 0ms && interval > 0ms, "a storm needs a time that is not negative, and a positive interval");
  auto& clock = impl_->all.time;
  auto& faults = impl_->faults.emplace(impl_->all, [this](std::size_t place) { impl_->start(place); });
  try {
    for (const auto end = clock.now + time; clock.now < end;) {
      if (now_and_then) impl_->naming_seed(now_and_then);
      faults.plan();
      const auto pause_time = 1ms + clock.chance.up_to(2 * static_cast<std::size_t>(interval.count() - 1));
      impl_->run_for(std::min(pause_time, end - clock.now));
    }
  } catch (...) {
    impl_->faults.reset();
    throw;
  }
  const auto report = faults.report();
  impl_->faults.reset();
  impl_->repair();
  impl_->settle(30s, /*waits_for_replies=*/true);
  return report;
}

bool raw_test_cluster::is_up(int node) const { return impl_->is_up(impl_->place_of(node)); }

// --- programs ---

void raw_test_cluster::add_raw(const raw_program& program) { impl_->add(program); }

void raw_test_cluster::upgrade_raw(int node, const raw_program& program) {
  impl_->restart(impl_->place_of(node), program);
}

// --- messages ---

void raw_test_cluster::declare_exchange(std::string_view name, exchange_type type,
                                        const field_table& arguments) {
  (void)impl_->request<void>([&](client& calls) { return calls.declare_exchange(name, type, arguments); });
}

void raw_test_cluster::declare_queue(std::string_view name, const mailbox_rules& rules) {
  (void)impl_->request<void>([&](client& calls) { return calls.declare_queue(name, rules); });
}

void raw_test_cluster::bind(std::string_view to, std::string_view exchange, std::string_view routing_key,
                            const field_table& arguments) {
  (void)impl_->request<void>([&](client& calls) { return calls.bind(to, exchange, routing_key, arguments); });
}

envelope_ptr raw_test_cluster::take(std::string_view queue) {
  return *impl_->request<envelope_ptr>([&](client& calls) { return calls.take(queue); });
}

result<std::string> raw_test_cluster::control(std::string_view operation, std::string_view arguments) {
  const auto place = impl_->choose_place(0);
  if (!place) return error{errc::unreachable, "no node is up"};
  auto answer = impl_->client_at(*place)->control(operation, arguments);
  if (!run_until([&answer] { return answer.wait_for(0s) == std::future_status::ready; }))
    return overloaded("the control call was not done after a minute of virtual time");
  try {
    return answer.get();
  } catch (const std::future_error&) {
    return error{errc::unreachable, "node " + std::to_string(*place + 1) + " crashed during the call"};
  }
}

test_outcome raw_test_cluster::send_raw(int via, std::string_view exchange, std::string_view to,
                                        const typed_message& message) {
  return impl_->call(
      via, {.to = std::string{to}, .due_at = impl_->all.time.now + impl::wait_time_max},
      [&](client& calls, auto& state) { state.sent = calls.publish_raw(exchange, to, message); });
}

test_outcome raw_test_cluster::ask_raw(int via, std::string_view to, const typed_message& message,
                                       std::chrono::milliseconds within, std::string reply_type,
                                       std::string reply_name) {
  return impl_->call(via,
                     {.to = std::string{to},
                      .reply_type = std::move(reply_type),
                      .reply_name = std::move(reply_name),
                      .due_at = impl_->all.time.now + within + impl::wait_time_max},
                     [&](client& calls, auto& state) { state.asked = calls.ask_raw(to, message, within); });
}

result<envelope_ptr> raw_test_cluster::send_and_wait(
    const std::function<std::future<result<envelope_ptr>>(posthorn::client&)>& request,
    std::chrono::milliseconds within) {
  const auto outcome = impl_->call(0, {.due_at = impl_->all.time.now + within + impl::wait_time_max},
                                   [&request](client& calls, auto& state) { state.asked = request(calls); });
  wait_raw(outcome);
  if (outcome.confirmed()) return outcome.state_->reply;
  if (outcome.is_open()) return error{errc::unreachable, "the node that has the request is paused"};
  return error{outcome.refused() ? errc::refused : errc::unreachable, outcome.reason()};
}

void raw_test_cluster::wait_raw(const test_outcome& outcome) {
  impl_->run_until(outcome.state_->due_at - impl_->all.time.now, [&] { return !outcome.is_open(); });
}

// --- checks ---

std::vector<std::byte> raw_test_cluster::stored(std::string_view name) {
  const auto is_unknown = [name](const auto* one) {
    const auto& node = one->node->context();
    return one->runs() && lease_of(node.schema) == lease_state::held && !node.actors->knows(name);
  };
  if (const auto nodes = impl_->ready_nodes(); std::any_of(nodes.begin(), nodes.end(), is_unknown))
    impl_->fail("'" + std::string{name} +
                "' is not the name of an actor: use \"kind/id\" with a kind that was added");
  if (!impl_->poll_until(impl::wait_time_max, [&] { return impl_->leader_for(name) != nullptr; }))
    impl_->fail("cannot read the state of '" + std::string{name} +
                "': no majority of its replicas is connected");
  auto found = cluster::led_state(*impl_->leader_for(name), name);
  if (!found) impl_->fail(found.error().text);
  return std::move(found->state);
}

std::vector<problem> raw_test_cluster::problems() const {
  std::vector<problem> out;
  for (const auto* one : impl_->ready_nodes()) {
    for (auto& found : one->node->problems()) out.push_back(std::move(found));
  }
  return out;
}

void raw_test_cluster::check(bool holds, std::string_view what) const {
  if (!holds) impl_->fail(std::string{what});
}

void raw_test_cluster::check_node(int node) const { (void)impl_->place_of(node); }

cluster::simulated::world& raw_test_cluster::machines() noexcept { return impl_->all; }

std::uint64_t raw_test_cluster::seed() const noexcept { return impl_->seed; }

std::uint64_t raw_test_cluster::fingerprint() const noexcept { return impl_->all.time.fingerprint; }

}  // namespace posthorn
