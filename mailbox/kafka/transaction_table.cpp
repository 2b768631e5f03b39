#include "mailbox/kafka/transaction_table.hpp"

#include "base/random.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn::kafka {

namespace {

constexpr std::int64_t busy_sweep_interval = 1000, idle_sweep_interval = 60'000;
constexpr std::size_t ids_forgotten_at_once_max = 4096;
constexpr std::string_view full_coordinator_text =
    "its coordinator has reached the memory limit for transactions";

std::size_t bare_transactional_id_size(const std::string& id) noexcept { return 640 + 2 * id.size(); }

// This includes a step to the participant.
std::size_t added_participant_size(const participant_name& name) noexcept {
  return 512 + 4 * name.topic.size();
}

std::size_t transactional_id_size(const stored_transactional_id& stored) noexcept {
  auto size = bare_transactional_id_size(stored.id);
  for (const auto* one : {&stored.open, &stored.ending}) {
    if (!*one) continue;
    for (const auto& [name, count] : (*one)->participants) size += added_participant_size(name);
  }
  return size;
}

void refuse_at_limit(const std::string& id, std::string_view limit, const transaction_context& at) {
  at.out.warnings.push_back("transaction " + in_quotes(id) + " is refused: " + std::string{limit});
  at.out.replies.push_back({at.ticket, {error_code::policy_violation}});
}

}  // namespace

result<void> transaction_table::restore(const group_records& stored, bool follows_gap,
                                        const group_environment& at) {
  transaction_effects ignored;
  const auto within = context(at, ignored);
  for (const auto& [key, value] : stored) {
    if (!key.starts_with(transaction_key_prefix)) continue;
    const auto number = number_in_record_key(transaction_key_prefix, key);
    auto read = read_transactional_id(value);
    if (!number || !read || by_id_.contains(read->id) || by_producer_.contains(read->producer.id))
      return corrupted("the record of a transactional id is damaged");
    const auto added = insert(*number, std::move(*read));
    added->second.state.resume(follows_gap, within);
    settle(added, within);
  }
  return {};
}

// --- requests ---

void transaction_table::on(group_ticket ticket, const std::string& id, const transaction_request& request,
                           const group_environment& at, transaction_effects& out) {
  std::visit([&](const auto& one) { handle(id, one, context(at, out, ticket)); }, request);
}

template <class Request>
void transaction_table::pass_on(place found, const Request& request, error_code if_unknown,
                                const transaction_context& at) {
  if (found == entries_.end()) return at.out.replies.push_back({at.ticket, {if_unknown}});
  found->second.state.on(request, at);
  settle(found, at);
}

void transaction_table::handle(const std::string& id, const transaction_init& request,
                               const transaction_context& at) {
  if (id.empty() || id.size() > transaction_limits::id_size_max) {
    at.out.warnings.push_back("a transactional id of " + std::to_string(id.size()) +
                              " bytes is refused: it needs 1 to " +
                              std::to_string(transaction_limits::id_size_max));
  } else if (!by_id_.contains(id)) {
    // New ids leave a quarter free for the transactions of the others.
    const auto size_max = settings_.size_max / 4 * 3;
    forget_idle(at.date - settings_.timeout_max, size_max);
    if (size_ > size_max) return refuse_at_limit(id, full_coordinator_text, at);
    insert(last_number_ + 1, {id});
  }
  pass_on(find(id), request, error_code::invalid_request, at);
}

void transaction_table::handle(const std::string& id, const transaction_add& request,
                               const transaction_context& at) {
  const auto found = find(id);
  if (found != entries_.end() &&
      found->second.state.check_producer(request.from.producer) == error_code::none) {
    if (const auto limit = exceeded_limit(found->second.state, request); !limit.empty())
      return refuse_at_limit(id, limit, at);
  }
  pass_on(found, request, error_code::invalid_producer_id_mapping, at);
}

std::string transaction_table::exceeded_limit(const transactional_producer& of,
                                              const transaction_add& request) const {
  if (of.oldest() == nullptr && unfinished_.size() >= transaction_limits::open_count_max)
    return "its coordinator has reached the limit of " + std::to_string(transaction_limits::open_count_max) +
           " open transactions";
  const auto& open = of.stored().open;
  std::size_t count = open ? open->participants.size() : 0, growth = 0;
  for (const auto& name : request.participants) {
    if (open && open->participants.contains(name)) continue;
    ++count;
    growth += added_participant_size(name);
  }
  if (count > transaction_limits::participant_count_max)
    return "it exceeds the limit of " + std::to_string(transaction_limits::participant_count_max) +
           " partitions";
  return growth != 0 && size_ + growth > settings_.size_max ? std::string{full_coordinator_text}
                                                            : std::string{};
}

void transaction_table::handle(const std::string& id, const transaction_end& request,
                               const transaction_context& at) {
  pass_on(find(id), request, error_code::invalid_producer_id_mapping, at);
}

void transaction_table::handle(const std::string& id, const transaction_abort& request,
                               const transaction_context& at) {
  pass_on(request.producer ? find(request.producer->id) : find(id), request,
          error_code::transactional_id_not_found, at);
}

void transaction_table::handle(const std::string& id, const transaction_describe&,
                               const transaction_context& at) {
  transaction_answer answer{error_code::transactional_id_not_found};
  if (const auto found = find(id); found != entries_.end())
    answer = {.transactions = {found->second.state.describe()}};
  at.out.replies.push_back({at.ticket, std::move(answer)});
}

void transaction_table::handle(const std::string&, const transaction_list& request,
                               const transaction_context& at) {
  transaction_answer answer;
  const auto add = [&](const time_index& index) {
    for (const auto& [since, number] : index)
      answer.transactions.push_back(entries_.at(number).state.describe());
  };
  add(unfinished_);
  if (!request.only_unfinished) add(idle_);
  at.out.replies.push_back({at.ticket, std::move(answer)});
}

// --- participants ---

step_reply transaction_table::on_inquiry(const step_request& request, const group_environment& at) {
  const auto found = find(request.producer.id);
  if (found == entries_.end()) return {step_result::aborted};
  transaction_effects none;
  return {found->second.state.on_inquiry(request.serial, context(at, none))};
}

void transaction_table::on_reply(std::uint64_t ticket, const step_reply& reply, const group_environment& at,
                                 transaction_effects& out) {
  const auto step = steps_.on_reply(ticket, reply.result, at.now);
  if (!step) return;
  const auto found = find(step->request.producer.id);
  expects(found != entries_.end(), "a producer id stays until its transactions are finished");
  const auto within = context(at, out);
  found->second.state.on_reply(*step, reply, within);
  settle(found, within);
}

// --- time ---

void transaction_table::on_time(const group_environment& at, transaction_effects& out) {
  while (!deadlines_.empty() && deadlines_.begin()->first <= at.now) {
    const auto found = entries_.find(deadlines_.begin()->second);
    const auto within = context(at, out);
    found->second.state.on_time(within);
    settle(found, within);
  }
  if (at.now < swept_at_ + busy_sweep_interval) return;
  swept_at_ = at.now;
  forget_idle(at.date - transaction_limits::idle_id_retention, 0);
  has_urgent_change_ = !changed_.empty();
}

std::int64_t transaction_table::next_deadline() const noexcept {
  if (entries_.empty()) return INT64_MAX;
  const bool is_idle = unfinished_.empty() && changed_.empty();
  return std::min({swept_at_ + (is_idle ? idle_sweep_interval : busy_sweep_interval), steps_.next_deadline(),
                   deadlines_.empty() ? INT64_MAX : deadlines_.begin()->first});
}

std::optional<std::int64_t> transaction_table::oldest_date() const noexcept {
  return unfinished_.empty() ? std::nullopt : std::optional{unfinished_.begin()->first};
}

std::optional<transaction_description> transaction_table::unfinished_since(std::int64_t date) const {
  if (unfinished_.empty() || unfinished_.begin()->first > date) return std::nullopt;
  return entries_.at(unfinished_.begin()->second).state.describe();
}

// --- bookkeeping ---

transaction_context transaction_table::context(const group_environment& at, transaction_effects& out,
                                               group_ticket ticket) {
  std::int64_t producer = -1;
  while (producer < 0 || by_producer_.contains(producer))
    producer = static_cast<std::int64_t>(next_random(random_) >> 2U);
  return {at.now, at.date, out, steps_, settings_.coordinator, producer, ticket};
}

transaction_table::place transaction_table::find(const std::string& id) {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? entries_.end() : entries_.find(found->second);
}

transaction_table::place transaction_table::find(std::int64_t producer) {
  const auto found = by_producer_.find(producer);
  return found == by_producer_.end() ? entries_.end() : entries_.find(found->second);
}

transaction_table::place transaction_table::insert(std::uint64_t number, stored_transactional_id stored) {
  last_number_ = std::max(last_number_, number);
  by_id_[stored.id] = number;
  return entries_.try_emplace(number, std::move(stored)).first;
}

void transaction_table::forget_idle(std::int64_t date, std::size_t size_max) {
  for (auto left = ids_forgotten_at_once_max; left > 0 && size_ > size_max; --left) {
    if (idle_.empty() || idle_.begin()->first > date) return;
    const auto removed = entries_.extract(idle_.extract(idle_.begin()).value().second);
    by_id_.erase(removed.mapped().state.stored().id);
    by_producer_.erase(removed.mapped().producer);
    size_ -= removed.mapped().counted;
    changed_.insert(removed.key());
    has_urgent_change_ = true;
  }
}

void transaction_table::settle(place found, const transaction_context& at) {
  using change = transactional_producer::change;
  auto& [number, one] = *found;
  deadlines_.erase({one.due, number});
  one.due = one.state.next_deadline(at);
  if (one.due != INT64_MAX) deadlines_.emplace(one.due, number);

  const auto changed = one.state.take_change();
  if (changed == change::none && one.counted != 0) return;
  if (changed != change::none) changed_.insert(number);
  has_urgent_change_ |= changed == change::urgent;

  const auto& stored = one.state.stored();
  size_ -= std::exchange(one.counted, transactional_id_size(stored));
  size_ += one.counted;
  by_producer_.erase(std::exchange(one.producer, stored.producer.id));
  by_producer_[one.producer] = number;
  unfinished_.erase({one.since, number});
  idle_.erase({one.since, number});
  const auto* const oldest = one.state.oldest();
  one.since = oldest != nullptr ? oldest->began_at : stored.used_at;
  (oldest != nullptr ? unfinished_ : idle_).emplace(one.since, number);
}

group_records transaction_table::take_changes() {
  group_records out;
  for (const auto number : std::exchange(changed_, {})) {
    const auto found = entries_.find(number);
    out[numbered_record_key(transaction_key_prefix, number)] =
        found != entries_.end() ? transaction_record_value(found->second.state.stored()) : std::string{};
  }
  has_urgent_change_ = false;
  return out;
}

}  // namespace posthorn::kafka
