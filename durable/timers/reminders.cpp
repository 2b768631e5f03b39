#include "durable/timers/reminders.hpp"

#include "base/fault_injection.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "broker/telemetry/failure_streak.hpp"
#include "durable/backlog_waker.hpp"
#include "durable/kinds/actor_host.hpp"
#include "durable/kinds/kind_sweeps.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/timers/date_review.hpp"
#include "durable/timers/due_reminders.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/with_header.hpp"
#include "persist/replicas/replicas.hpp"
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

// The timeout of an ask gets its header here, because version 0.4 has stored it without one.
envelope_ptr message_when_due(const timer_record& timer) {
  const auto properties = timer.message->properties();
  if (!correlation_id_of(properties).value_or("").starts_with(requests::question_start) ||
      text_property(properties, property::type) == requests::due_type)
    return timer.message;
  return with_header(timer.message, reminder_marks::ask_timeout_header, field_value::of_bool(true));
}

// The store keeps a message of the trash under its mailbox and its sequence.
bool is_in_trash(const node_context& node, const queue_port& port, sequence at) {
  const auto has_it = [&port, at](const trash_entry& one) {
    return one.mailbox == port.id && one.sequences.contains(at);
  };
  if (port.group != group_id{}) {
    const auto entries = node.store.replicas().bin_of(port.id);
    return !entries || std::ranges::any_of(*entries, has_it);
  }
  bool is_found = false;
  node.bin.for_each([&](const trash_entry& one) { is_found = is_found || has_it(one); });
  return is_found;
}

// Returns true if the mailbox still has the message that this periodic reminder has sent last.
bool has_previous_message(const node_context& node, const envelope& reminder, const queue_port& to) {
  const auto headers = decode_table(headers_of(reminder.properties()));
  const auto* const stored = headers ? headers->find(reminder_marks::previous_header) : nullptr;
  if (stored == nullptr) return false;
  const sequence at{static_cast<std::uint64_t>(as_integer(*stored).value_or(0))};
  const auto found = node.store.load(to.id, {.where = {at, at}, .count_max = 1, .may_find_none = true});
  // The mailbox reports damage itself. After a split or a restore, another message may have that sequence.
  return found && !found->empty() &&
         requests::options::of(found->front().message->properties()).reminder ==
             requests::options::of(reminder.properties()).reminder &&
         !is_in_trash(node, to, at);
}

// A reminder of a kind that does not run here waits until it does, or for this long.
constexpr std::chrono::milliseconds unknown_delay{5000};
// A reminder that its actor is just changing is looked at again after this time.
constexpr std::chrono::milliseconds announced_delay{10};
constexpr unsigned prompt_looks_max = 8;

constexpr std::chrono::milliseconds background_retry{500};

// Turns see a forward jump of the wall clock a moment later. Until then, they would set a due reminder again and again.
std::int64_t date_of_turns(const node_clock& clock) {
  constexpr std::int64_t jump_min = 1000;
  const auto date = clock.date(), seen = clock.date_of(clock.now());
  return date - seen >= jump_min ? seen : date;
}

// One look at the reminders gathers the batches that send them.
class reminder_round final : public reminder_sink {
public:
  explicit reminder_round(node_context& node) : node_{node} {}

  std::vector<timer_record> read(std::int64_t until, std::size_t count_max, std::int64_t from,
                                 std::string_view from_path) override {
    return checked(node_.store.timers_due(until, count_max, from, from_path));
  }
  bool runs(std::string_view actor) override {
    return (node_.others == nullptr || leads.contains(shards_of(node_).group_of(actor))) &&
           node_.durable->knows(actor);
  }
  bool is_awake(std::string_view actor) override { return node_.durable->find_awake(actor) != nullptr; }
  bool admit(std::string_view kind) override { return scheduler_of(node_).admit(kind); }

  bool send(timer_record& timer) override {
    if (const auto clear = decrypt_record(node_.store.keys(), timer); !clear)
      node_.on_fatal("cannot read a reminder of " + timer.path + " from the store: " + clear.error().text);
    return send_decrypted(timer);
  }

  bool send_all(const std::string& path, std::int64_t from, std::int64_t until) override {
    constexpr std::size_t count_max = 256;
    auto own = checked(node_.store.timers_of(path, count_max));
    if (own.size() == count_max) return false;
    std::erase_if(own, [&](const timer_record& one) { return one.due < from || one.due > until; });
    std::ranges::stable_sort(own, {}, &timer_record::due);
    return std::ranges::all_of(own, [this](const timer_record& one) { return send_decrypted(one); });
  }

  void reschedule(timer_record timer) {
    const bool is_member = node_.others != nullptr;
    const auto group =
        is_member ? shards_of(node_).group_of(actor_directory::name_of(timer.path)) : group_id{};
    if ((is_member && !leads.contains(group)) || is_announced(timer)) return;
    moves[group].writes.timers.push_back({std::move(timer)});
  }

  std::set<std::pair<std::string_view, std::string_view>> announced;  // paths and names
  std::map<group_id, std::shared_ptr<journal>> leads;  // these were open before the reminders were read
  std::map<group_id, outgoing> moves;
  std::int64_t now = 0;  // by the clock of the reminders that are being sent
  bool comes_again_soon = false, has_unreachable = false;

private:
  std::vector<timer_record> checked(result<std::vector<timer_record>> found) const {
    if (!found) node_.on_store_failure("cannot read the reminders from the store: " + found.error().text);
    return std::move(*found);
  }

  // An announced timer without a name cancels all timers of its actor.
  [[nodiscard]] bool is_announced(const timer_record& timer) const {
    return announced.contains({timer.path, timer.name}) || announced.contains({timer.path, ""});
  }

  bool send_decrypted(const timer_record& timer) {
    if (sent_.contains({timer.path, timer.name})) return true;
    const auto name = actor_directory::name_of(timer.path);
    const auto own = timer.message ? host_of(node_).wake_admitted(name) : nullptr;
    const auto to = own && node_.others != nullptr ? node_.durable->find(name) : own;
    const auto lead = to ? leads.find(to->group) : leads.end();
    if (!to || (node_.others != nullptr && lead == leads.end())) return has_unreachable = true;
    auto& batch = moves[to->group];
    const auto next = next_by_schedule(*timer.message, now);
    const bool repeats = timer.period != 0 || next.has_value();
    // A message that waits for a worker or for its retry stands for all periods until it is handled.
    const bool sends = !repeats || !has_previous_message(node_, *timer.message, *to);
    if (is_announced(timer) || (sends && !batch.add(lead != leads.end() ? *lead->second : *node_.journal, *to,
                                                    message_when_due(timer), node_.now()))) {
      comes_again_soon = true;
      return false;
    }
    timer_write w;
    w.timer = timer;
    if (const auto& added = batch.writes.transfers;
        repeats && sends && !added.empty() && added.back().to == to->id) {
      w.timer.message = with_header(timer.message, reminder_marks::previous_header,
                                    field_value::of_long(static_cast<std::int64_t>(added.back().at.value)));
    }
    if (next) w.timer.due = *next;
    w.cancel = !repeats;
    // Those that were missed while the node was down come once.
    if (timer.period != 0) w.timer.due += ((now - timer.due) / timer.period + 1) * timer.period;
    batch.writes.timers.push_back(std::move(w));
    sent_.emplace(timer.path, timer.name);
    return true;
  }

  node_context& node_;
  std::set<std::pair<std::string, std::string>> sent_;
};

}  // namespace

class reminder_logic {
public:
  reminder_logic(node_context& node, reminder_port& port) : node_{node}, port_{port} {}

  void begin(worker_actor::pointer self, bool after_failure) {
    self_ = self;
    armed_ = 0;
    if (after_failure) {
      reads_all_at_ = 0;
    } else {
      failures_.reset();
    }
    failures_.on_recovered(node_.now());
    if (!waker_) waker_.emplace(node_, port_.waker());
    guarded_look();
  }
  void on(reminder_message& message) {
    if (const auto* moved = std::get_if<reminders_moved>(&message)) moving_.erase(moved->batch);
    if (std::holds_alternative<leads_changed>(message)) have_leads_changed_ = true;
    has_news_ = true;
  }
  void discard(reminder_message&) {}
  // One look serves all messages that have come.
  void on_idle() {
    if (std::exchange(has_news_, false)) guarded_look();
  }
  void on_tick(const tick& t) {
    if (t.number != armed_) return;
    armed_ = 0;
    guarded_look();
  }
  void on_down(const caf::down_msg&) {}

private:
  // The reminders are in the store, so a failure loses none. While this actor has stopped, they wait there.
  void guarded_look() {
    if (failures_.is_stopped() || node_.stopping) return;
    try {
      review_.watch_date();
      if (have_leads_changed_) follow_leads();
      have_leads_changed_ = false;
      look();
    } catch (...) {
      failures_.rethrow_or_stop(node_, "/actors/reminders", "the actor that sends reminders");
    }
  }

  // A lead that is over answers no batch.
  void follow_leads() {
    reads_all_at_ = 0;
    if (node_.others == nullptr) return;
    host_of(node_).prepare_leads();
    std::erase_if(moving_, [](const auto& one) { return one.second->is_over(); });
    review_.on_leads_changed();
  }

  void look() {
    auto& scheduler = scheduler_of(node_);
    scheduler.begin_round();
    wait_.reset();
    const bool has_more = waker_->update_list();
    waker_->on_time();
    // Sleepers and reminders take turns in getting the free places first.
    if ((are_sleepers_first_ = !are_sleepers_first_)) waker_->wake_sleepers();
    if (moving_.empty()) send_reminders();
    waker_->wake_sleepers();
    waker_->keep_log_short(is_reading_ || !parts_[0].waiting_since().empty() ||
                           !parts_[1].waiting_since().empty());
    if (!host_of(node_).do_background_work()) look_after(background_retry.count());
    if (const auto wait = sweeps_of(node_).erase_old_names()) look_after(*wait);
    const auto due = scheduler.end_round();
    if (has_more) look_after(0);
    if (due != actor_scheduler::never) look_after(due - node_.now());
    if (wait_) set_tick(*wait_);
  }

  // The reminders that stay in the store may be many, and are not read again with each look. A new one may be due before them.
  void take_announced(reminder_round& into) {
    const auto skipped = static_cast<std::int64_t>(parts_[0].skipped_count() + parts_[1].skipped_count());
    // Reading ten of them takes far less than a millisecond.
    const bool is_time = node_.now() >= reads_all_at_ + skipped / 10 && !is_reading_;
    if (reads_all_at_ == 0 || is_time || (node_.others == nullptr && skipped == 0 && !is_reading_)) {
      reads_all_at_ = node_.now() + unknown_delay.count();
      for (auto& part : parts_) part.restart();
    }
    std::erase_if(port_.announced, [&](const reminder_port::timer_list& list) {
      const bool is_written = list.use_count() == 1;
      for (const auto& w : *list) {
        if (!w.cancel) parts_.at(w.timer.due >= by_date ? 1 : 0).rewind(w.timer.due);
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

  void send_reminders() {
    const std::lock_guard guard{port_.announced_mutex};
    reminder_round found{node_};
    take_announced(found);
    if (node_.others != nullptr) {
      found.leads = shards_of(node_).leads_with_kinds();
      if (found.leads.empty()) return report_waiting({});
    }
    const std::array times{node_.now(), by_date + date_of_turns(node_.clock)};
    const std::size_t part_count = node_.clock.is_date_confirmed() ? 2 : 1;
    is_reading_ = false;
    actor_scheduler::kind_times waiting;
    for (std::size_t index = 0; index < part_count; ++index) {
      found.now = times.at(index);
      is_reading_ = parts_.at(index).send_due(found.now, found) || is_reading_;
      for (const auto& [kind, due] : parts_.at(index).waiting_since()) {
        auto& since = waiting.try_emplace(kind, INT64_MAX).first->second;
        since = std::min(since, times[0] - (found.now - due));
      }
    }
    report_waiting(waiting);
    for (auto& timer : review_.next_page()) found.reschedule(std::move(timer));
    for (auto& [group, moves] : found.moves) {
      if (!moves.empty()) write(found.leads[group], std::move(moves));
    }
    if (!moving_.empty()) return;
    if (is_reading_) return look_after(0);
    if (const auto wait = review_.wait()) look_after(*wait);
    // A test expects its reminder at the exact time. So the other actors first get some turns without a delay.
    const bool is_prompt =
        found.comes_again_soon && node_.simulated != nullptr && prompt_looks_ < prompt_looks_max;
    prompt_looks_ = is_prompt ? prompt_looks_ + 1 : 0;
    if (found.comes_again_soon) look_after(is_prompt ? 0 : announced_delay.count());
    for (std::size_t index = 0; index < part_count; ++index) {
      const auto begin = index == 0 ? 0 : by_date;
      const bool some_wait = parts_.at(index).skipped_count() != 0 ||
                             !parts_.at(index).waiting_since().empty() || found.has_unreachable ||
                             found.comes_again_soon;
      const auto next = node_.store.next_timer_due(some_wait ? times.at(index) : begin - 1);
      if (!next) node_.on_store_failure("cannot read the reminders from the store: " + next.error().text);
      if (some_wait) look_after(unknown_delay.count());
      if (!*next || (index == 0 && **next >= by_date)) continue;
      parts_.at(index).rewind(**next);
      look_after(**next - times.at(index));
    }
  }

  void report_waiting(const actor_scheduler::kind_times& since) {
    scheduler_of(node_).change([&since](actor_scheduler& core) { core.set_waiting_reminders(since); });
  }

  void look_after(std::int64_t wait) { wait_ = std::min(wait_.value_or(wait), wait); }

  // A tick that comes too early looks again, so that one is enough. Each stays in memory until it has come.
  void set_tick(std::int64_t wait) {
    constexpr std::int64_t wait_max = 60'000;
    if (wait <= 0) return port_.post(look_at_reminders{});
    if (node_.simulated == nullptr) wait = std::min(wait, wait_max);
    const auto at = node_.now() + wait;
    if (armed_ != 0 && armed_for_ <= at) return;
    armed_ = ++last_tick_;
    armed_for_ = at;
    self_->delayed_send(self_, std::chrono::milliseconds{wait}, tick{armed_});
  }

  worker_actor::pointer self_ = nullptr;  // the actor of now
  node_context& node_;
  reminder_port& port_;
  std::map<std::uint64_t, std::shared_ptr<journal>> moving_;  // the batches under way, with their leads
  std::uint64_t last_batch_ = 0;
  // Reminders are due by one of two clocks, and each has its own part of the table.
  std::array<due_reminders, 2> parts_{due_reminders{0}, due_reminders{by_date}};
  std::int64_t reads_all_at_ = 0;            // Both are read from their beginnings again at this time.
  std::uint64_t armed_ = 0, last_tick_ = 0;  // 0: none is
  std::int64_t armed_for_ = 0;               // `node_.now` by then
  std::optional<std::int64_t> wait_;         // until the next look
  unsigned prompt_looks_ = 0;
  date_review review_{node_};
  std::optional<backlog_waker> waker_;
  failure_streak failures_;
  bool have_leads_changed_ = false, has_news_ = false, is_reading_ = false, are_sleepers_first_ = false;
};

reminder_port::reminder_port(node_context& node) : state{std::make_unique<reminder_logic>(node, *this)} {}
reminder_port::~reminder_port() = default;
void reminder_port::post(reminder_message message) { (void)in.post(std::move(message)); }

std::function<void()> reminder_port::waker() {
  return [weak = weak_from_this()] {
    if (const auto port = weak.lock()) port->post(look_at_reminders{});
  };
}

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
