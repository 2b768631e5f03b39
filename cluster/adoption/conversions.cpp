#include "cluster/adoption/conversions.hpp"

#include "access/group_record.hpp"
#include "base/readable_text.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/leader_calls.hpp"
#include "broker/limits/quota_registry.hpp"
#include "broker/queues/replication/succession.hpp"

#include <algorithm>
#include <charconv>
#include <tuple>
#include <utility>

namespace posthorn::cluster {

namespace {

// A larger queue gets a round of its own.
constexpr std::uint64_t round_size_max = std::uint64_t{256} << 20U;
constexpr std::size_t round_count_max = 512;
// The figures of a queue count only the bodies of its messages.
constexpr std::uint64_t stored_message_overhead = 256;
// A queue has so long to find a moment without an unacked delivery. On a busy node, its actor may start later.
constexpr std::chrono::milliseconds pausing_time{200}, pausing_time_max{2000}, pausing_interval{10};
constexpr std::chrono::milliseconds rest_min{1000}, rest_max{300'000};
constexpr std::chrono::seconds room_timeout{5}, unlisted_wait_max{5};
constexpr std::size_t whole_voter_count = 3;

std::uint64_t size_of_copy(const queue_port& port) {
  return port.ready_size + (port.ready + port.delayed + port.dead_waiting) * stored_message_overhead;
}

std::uint64_t byte_count_in(std::string_view text) {
  std::uint64_t out = 0;
  return std::from_chars(text.data(), text.data() + text.size(), out).ec == std::errc{} ? out : 0;
}

bool is_paused_for_adoption(const std::shared_ptr<queue_port>& port) {
  return port->pause == queue_port::pause_state::paused;
}

}  // namespace

// The request is the size that the caller would like to copy. Two nodes may send their copies at the same time, so
// each is offered half of the room.
void conversions::serve(broker& running) {
  broker_ = &running;
  with_.node.calls->serve(call_service::room, [&node = with_.node](journal_key, const call_payload& wanted,
                                                                   const leader_calls::responder& reply) {
    auto room = room_for_messages(node, /*with_free_pages=*/false) / 2;
    if (room < byte_count_in(wanted.bytes)) room = room_for_messages(node, /*with_free_pages=*/true) / 2;
    reply(call_payload{std::to_string(room)});
  });
}

void conversions::on_tick() {
  const auto waiting = find_waiting();
  list_problem(waiting);
  if (round_) go_on();
  if (round_) return;
  if (waiting.empty()) {
    rest_ = next_round_at_ = {};
  } else if (with_.node.bin.is_in_use()) {
    obstacle_ = "messages are being moved to or from the trash";
  } else if (with_.network.now() >= next_round_at_) {
    measure(waiting);
  }
}

conversions::port_list conversions::find_waiting() const {
  port_list out;
  for (const auto& [name, queues] : with_.schema.convertible_queues()) {
    const auto vhost = broker_->find_vhost(name);
    if (!vhost) continue;
    const auto where = vhost->snapshot();
    for (const auto& queue : queues) {
      const auto* found = where->find_queue(queue->name);
      if (found != nullptr && (*found)->id == queue->id && (*found)->group == group_id{})
        out.push_back(port_of(**found).shared_from_this());
    }
  }
  return out;
}

std::vector<member> conversions::other_keepers() const {
  const auto all = with_.group.members();
  auto out = all->members;
  std::erase_if(out, [&all](const member& one) {
    return one.number == all->self || !one.keeps_queues || one.is_standby;
  });
  return out;
}

void conversions::list_problem(const port_list& waiting) {
  constexpr std::size_t named_max = 5;
  const std::string path = "/cluster/queues";
  if (waiting.empty()) {
    if (std::exchange(waiting_since_, std::nullopt)) with_.node.advice.end(problem_kind::unreplicated, path);
    return;
  }
  if (!waiting_since_) waiting_since_ = with_.network.now();
  if (with_.network.now() - *waiting_since_ < unlisted_wait_max) return;
  std::string names;
  for (std::size_t i = 0; i < std::min(named_max, waiting.size()); ++i)
    names += (i == 0 ? "" : ", ") + waiting[i]->described;
  if (waiting.size() > named_max) names += " and " + std::to_string(waiting.size() - named_max) + " more";
  with_.node.advice.begin(problem_kind::unreplicated, path,
                          one_line("only the node " + in_quotes(with_.node.node_name) + " stores " + names +
                                   ": " + (obstacle_.empty() ? "other queues are copied first" : obstacle_)),
                          with_.node.clock.date());
}

// --- a round ------------------------------------------------------------------------------------------------------

void conversions::measure(const port_list& waiting) {
  std::uint64_t wanted = 0;
  for (const auto& port : waiting) wanted += size_of_copy(*port);
  const auto others = other_keepers();
  round_ = round{.awaited_count = others.size()};
  for (const auto& one : others) {
    const auto take = [this, name = one.name](std::uint64_t room) {
      if (room < round_->room) {
        round_->room = room;
        round_->tightest = name;
      }
      --round_->awaited_count;
      go_on();
    };
    with_.node.calls->call(
        {{}, one.number}, call_service::room, {std::to_string(wanted)}, leader_calls::in_backup::goes_on,
        [&network = with_.network, take](const result<call_payload>& reply) {
          network.post([take, room = reply ? byte_count_in(reply->bytes) : 0] { take(room); });
        },
        room_timeout);
  }
  go_on();
}

void conversions::go_on() {
  if (!round_ || round_->awaited_count != 0) return;
  switch (round_->at) {
    case phase::measuring: return pause();
    case phase::pausing: return end_pausing();
    case phase::proposing: return propose();
    case phase::copying:
      if (are_copies_complete()) round_.reset();
  }
}

// Idle queues come first. The others take turns, since some may never be idle.
void conversions::pause() {
  std::vector<std::tuple<bool, bool, mailbox_id, std::shared_ptr<queue_port>>> ranked;
  for (const auto& port : find_waiting())
    ranked.emplace_back(port->held != 0, port->id <= last_asked_, port->id, port);
  std::sort(ranked.begin(), ranked.end());
  obstacle_.clear();
  std::uint64_t taken = 0;
  for (const auto& [is_busy, had_turn, id, port] : ranked) {
    const auto size = size_of_copy(*port);
    if (size >= round_->room) {
      obstacle_ = "the node " + in_quotes(round_->tightest) + " is down, or has no room for a copy";
    } else if (port->content != queue_port::content_state::known || port->is_stopped) {
      obstacle_ = port->described + " is not read yet, or has stopped";
    } else if (round_->ports.size() == round_count_max ||
               (taken != 0 && taken + size > std::min(round_->room, round_size_max))) {
      round_->is_full = round_->is_full || !is_busy;
    } else {
      taken += size;
      last_asked_ = id;
      round_->ports.push_back(port);
    }
  }
  round_->at = phase::pausing;
  round_->since = with_.network.now();
  for (const auto& port : round_->ports) ask_for_pause(*port);
  end_pausing();
}

void conversions::end_pausing() {
  auto& ports = round_->ports;
  const auto waited = with_.network.now() - round_->since;
  const auto may_still_pause = [waited](const std::shared_ptr<queue_port>& port) {
    const bool is_idle_but_late = port->held == 0 && port->in.depth() != 0;
    return !is_paused_for_adoption(port) && waited < (is_idle_but_late ? pausing_time_max : pausing_time);
  };
  if (std::any_of(ports.begin(), ports.end(), may_still_pause))
    return with_.network.after(pausing_interval, [this] { go_on(); });
  const auto busy_count = std::erase_if(ports, [](const auto& port) { return !has_paused_in_time(*port); });
  if (busy_count != 0 && obstacle_.empty()) obstacle_ = "consumers have unacked messages";
  if (ports.empty()) return round_.reset();
  round_->at = phase::proposing;
  propose();
}

// After an error, the change may still be applied. So the queues stay paused, and it is proposed again.
void conversions::propose() {
  std::vector<mailbox_id> ids;
  for (const auto& port : round_->ports) ids.push_back(port->id);
  with_.schema.convert(std::move(ids), [this](const result<void>& how) {
    round_->awaited_count = 0;
    if (how) on_decided();
  });
  round_->awaited_count = 1;
}

// A queue has no successor if it was deleted meanwhile, or if a policy keeps it on one node.
void conversions::on_decided() {
  for (const auto& port : round_->ports) {
    if (const auto next = port->successor.load().lock()) {
      round_->groups.insert(next->group);
    } else {
      end_pause(*port);
    }
  }
  round_->ports.clear();
  round_->at = phase::copying;
  if (round_->is_full) return;
  rest_ = std::clamp(2 * rest_, rest_min, rest_max);
  next_round_at_ = with_.network.now() + rest_;
}

bool conversions::are_copies_complete() const {
  const auto wanted = other_keepers().size() + 1 >= whole_voter_count ? whole_voter_count : 1;
  auto open = round_->groups;
  for (const auto& group : with_.groups.figures()) {
    const auto voters = std::ranges::count_if(group.replicas, [](const auto& one) { return one.votes; });
    if (group.leader && static_cast<std::size_t>(voters) >= wanted) open.erase(group.id);
  }
  // An operator may have chosen fewer replicas.
  return std::ranges::none_of(broker_->access()->groups(), [&open](const auto& record) {
    return open.contains(record->id) && record->chosen.empty();
  });
}

}  // namespace posthorn::cluster
