#include "durable/timers/reminders.hpp"

#include "base/fault_injection.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "broker/telemetry/failure_streak.hpp"
#include "durable/actor_registry.hpp"
#include "durable/timers/date_review.hpp"
#include "persist/tables/actor_encryption.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>

namespace posthorn {

namespace {

constexpr std::size_t moved_at_once_max = 256;
// A reminder of a kind that does not run here waits until it does, or for this long.
constexpr std::chrono::milliseconds unknown_delay{5000};
// A reminder that its actor is just changing is looked at again after this time.
constexpr std::chrono::milliseconds announced_delay{10};

constexpr std::chrono::milliseconds background_retry{500};

}  // namespace

class reminder_logic {
public:
  reminder_logic(node_context& node, reminder_port& port) : node_{node}, port_{port} {}

  void begin(worker_actor::pointer self, bool after_failure) {
    self_ = self;
    armed_ = 0;
    if (after_failure) {
      from_ = {0, by_date};
    } else {
      failures_.reset();
    }
    failures_.on_recovered(node_.now());
    guarded_look();
  }
  void on(reminder_message& message) {
    if (const auto* moved = std::get_if<reminders_moved>(&message)) moving_.erase(moved->batch);
    if (std::holds_alternative<leads_changed>(message) && node_.others != nullptr) have_leads_changed_ = true;
    guarded_look();
  }
  void discard(reminder_message&) {}
  void on_idle() {}
  void on_tick(const tick& t) {
    if (t.number != armed_) return;
    armed_ = 0;
    guarded_look();
  }
  void on_down(const caf::down_msg&) {}

private:
  // Reminders are due by one of two clocks, and each has its own part of the list.
  struct part {
    std::int64_t begin = 0;  // of its times in the list
    std::int64_t now = 0;    // as it stands there
    std::int64_t& from;      // all before this time wait for their kind
    bool some_wait = false;
  };
  // One look at the list gathers this.
  struct round {
    std::set<std::pair<std::string_view, std::string_view>> announced;  // paths and names
    std::map<group_id, std::shared_ptr<journal>> leads;  // these were open before the list was read
    std::map<group_id, outgoing> moves;
    std::size_t count = 0;
    bool comes_again_soon = false;

    // An announced timer without a name cancels all timers of its actor.
    [[nodiscard]] bool is_announced(const timer_record& timer) const {
      return announced.contains({timer.path, timer.name}) || announced.contains({timer.path, ""});
    }
  };

  // The reminders are in the store, so a failure loses none. While this actor has stopped, they wait there.
  void guarded_look() {
    if (failures_.is_stopped()) return;
    try {
      review_.watch_date();
      if (have_leads_changed_) follow_leads();
      have_leads_changed_ = false;
      if (!node_.actors->do_background_work()) arm(background_retry.count());
      look();
    } catch (...) {
      failures_.rethrow_or_stop(node_, "/actors/reminders", "the actor that sends reminders");
    }
  }

  // A lead that is over answers no batch.
  void follow_leads() {
    node_.actors->wake_led_actors();
    std::erase_if(moving_, [](const auto& one) { return one.second->is_over(); });
    reads_all_at_ = 0;
    review_.on_leads_changed();
  }

  // The reminders that other nodes have to send may be many, and are not read again with each look. A new one of this node may be
  // due before them.
  void take_announced(round& into) {
    if (node_.others == nullptr || node_.now() >= reads_all_at_) {
      reads_all_at_ = node_.now() + unknown_delay.count();
      from_ = {0, by_date};
    }
    std::erase_if(port_.announced, [&](const reminder_port::timer_list& list) {
      const bool is_written = list.use_count() == 1;
      for (const auto& w : *list) {
        auto& from = from_[w.timer.due >= by_date ? 1 : 0];
        if (!w.cancel) from = std::min(from, w.timer.due);
        if (!is_written) into.announced.emplace(w.timer.path, w.timer.name);
      }
      return is_written;
    });
  }

  void write(const std::shared_ptr<journal>& lead, outgoing moves) {
    write_batch batch;
    batch.with = std::make_shared<outgoing>(std::move(moves));
    batch.when_written = [weak = port_.weak_from_this(), number = ++last_batch_] {
      if (const auto port = weak.lock()) port->post(reminders_moved{number});
    };
    (lead ? *lead : *node_.journal).write(std::move(batch));
    moving_.emplace(last_batch_, lead);
    fault_site("reminders.batch_sent", "the reminders");
  }

  void look() {
    if (!moving_.empty()) return;
    const std::lock_guard guard{port_.announced_mutex};
    round found;
    take_announced(found);
    if (node_.others != nullptr) {
      found.leads = node_.actors->leads_with_kinds();
      if (found.leads.empty()) return;
    }
    part both[] = {{0, node_.now(), from_[0]}, {by_date, by_date + node_.clock.date(), from_[1]}};
    const std::span<part> parts{both, node_.clock.is_date_confirmed() ? 2U : 1U};
    for (auto& p : parts) {
      p.from = std::min(p.from, p.now);
      p.some_wait = p.from != p.begin;
      // Those that wait for their kind must not stand in the way of the others.
      auto count_max = moved_at_once_max;
      while (move_due(p, count_max, found) == count_max && found.count == 0) count_max *= 4;
    }
    for (auto& timer : review_.next_page()) reschedule(std::move(timer), found);
    for (auto& [group, moves] : found.moves) {
      if (!moves.empty()) write(found.leads[group], std::move(moves));
    }
    if (found.count != 0) return;
    auto wait = review_.wait();
    if (found.comes_again_soon) wait = announced_delay.count();
    for (const auto& p : parts) {
      const auto next = node_.store.next_timer_due(p.some_wait ? p.now : p.begin - 1);
      if (!next) node_.on_store_failure("cannot read the reminders from the store: " + next.error().text);
      if (p.some_wait) wait = std::min(wait.value_or(INT64_MAX), unknown_delay.count());
      if (!*next || (p.begin < by_date && **next >= by_date)) continue;
      wait = std::min(wait.value_or(INT64_MAX), std::max<std::int64_t>(0, **next - p.now));
    }
    if (wait) arm(*wait);
  }

  // A tick that comes too early looks again, so that one is enough. Each stays in memory until it has come.
  void arm(std::int64_t wait) {
    const auto at = node_.now() + wait;
    if (armed_ != 0 && armed_for_ <= at) return;
    armed_ = ++last_tick_;
    armed_for_ = at;
    self_->delayed_send(self_, std::chrono::milliseconds{wait}, tick{armed_});
  }

  // Looks at the oldest `count_max` reminders that are due, and sends those that have a receiver, but not more than go into
  // one batch. Returns how many it has looked at.
  std::size_t move_due(part& p, std::size_t count_max, round& into) {
    auto due = node_.store.timers_due(p.now, count_max, p.from);
    if (!due) node_.on_store_failure("cannot read the reminders from the store: " + due.error().text);
    for (auto& timer : *due) {
      if (into.count >= moved_at_once_max) break;
      if (move(timer, p.now, into)) continue;
      p.some_wait = true;
      if (into.count == 0 && !into.comes_again_soon) p.from = timer.due;
    }
    if (into.count == 0 && !into.comes_again_soon && !due->empty() && due->size() < count_max) ++p.from;
    return due->size();
  }

  bool move(timer_record& timer, std::int64_t now, round& into) {
    const auto name = actor_registry::name_of(timer.path);
    const auto to = node_.actors->find(name);
    if (!to || !timer.message) return false;
    auto& moves = into.moves[to->group];
    const auto& lead = into.leads[to->group];
    if (node_.others != nullptr && (!lead || !node_.actors->find_led(name))) return false;
    if (const auto clear = decrypt_record(node_.store.keys(), timer); !clear)
      node_.on_fatal("cannot read a reminder of " + timer.path + " from the store: " + clear.error().text);
    if (into.is_announced(timer) ||
        !moves.add(lead ? *lead : *node_.journal, *to, timer.message, node_.now())) {
      into.comes_again_soon = true;
      return false;
    }
    timer_write w;
    w.timer = timer;
    const auto next = next_by_schedule(*timer.message, now);
    if (next) w.timer.due = *next;
    w.cancel = timer.period == 0 && !next;
    // Those that were missed while the node was down come once.
    if (timer.period != 0) w.timer.due += ((now - timer.due) / timer.period + 1) * timer.period;
    moves.writes.timers.push_back(std::move(w));
    ++into.count;
    return true;
  }

  void reschedule(timer_record timer, round& into) const {
    const bool is_member = node_.others != nullptr;
    const auto group = is_member ? node_.actors->group_of(actor_registry::name_of(timer.path)) : group_id{};
    if ((is_member && !into.leads[group]) || into.is_announced(timer)) return;
    into.moves[group].writes.timers.push_back({std::move(timer)});
    ++into.count;
  }

  worker_actor::pointer self_ = nullptr;  // the actor of now
  node_context& node_;
  reminder_port& port_;
  std::map<std::uint64_t, std::shared_ptr<journal>> moving_;  // the batches under way, with their leads
  std::uint64_t last_batch_ = 0;
  std::array<std::int64_t, 2> from_{0, by_date};  // each part is read from here on
  std::int64_t reads_all_at_ = 0;                 // and from its beginning again at this time
  std::uint64_t armed_ = 0, last_tick_ = 0;       // 0: none is
  std::int64_t armed_for_ = 0;                    // `node_.now` by then
  date_review review_{node_};
  failure_streak failures_;
  bool have_leads_changed_ = false;
};

reminder_port::reminder_port(node_context& node) : state{std::make_unique<reminder_logic>(node, *this)} {}
reminder_port::~reminder_port() = default;
void reminder_port::post(reminder_message message) { (void)in.post(std::move(message)); }

reminder_port::timer_list reminder_port::announce(std::vector<timer_write> timers) {
  auto list = std::make_shared<const std::vector<timer_write>>(std::move(timers));
  const std::lock_guard guard{announced_mutex};
  announced.push_back(list);
  return list;
}

child_definition reminders_child(node_context& node, const std::shared_ptr<reminder_port>& port) {
  child_definition child;
  child.spec.name = "reminders";
  child.spec.handler_limit = std::chrono::seconds{1};
  child.kind = "reminders";
  child.start = [&node, port] { return start_worker(node.system, port); };
  child.figures = [port] { return figures_of(*port); };
  return child;
}

}  // namespace posthorn
