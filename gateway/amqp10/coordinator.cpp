#include "gateway/amqp10/coordinator.hpp"

#include "gateway/amqp10/session.hpp"

#include <algorithm>
#include <charconv>

namespace posthorn::amqp10 {

namespace {

constexpr std::size_t open_transaction_count_max = 1024;

}  // namespace

std::uint64_t coordinator::number_of(std::string_view id) noexcept {
  std::uint64_t number = 0;
  const auto* const last = id.data() + id.size();
  return std::from_chars(id.data(), last, number).ptr == last ? number : 0;
}

terminus_error coordinator::unknown_id() {
  return {condition::transaction_unknown_id, "the txn-id names no open transaction of this connection"};
}

std::variant<std::string, terminus_error> coordinator::declare(const link_endpoint& controller,
                                                               const txn_declare& request) {
  if (!request.global_id.is_null())
    return terminus_error{condition::not_implemented, "distributed transactions are not supported"};
  if (open_.size() == open_transaction_count_max)
    return terminus_error{
        condition::resource_limit_exceeded,
        "a connection may have at most " + std::to_string(open_transaction_count_max) + " open transactions"};
  open_[++last_number_].controller = &controller;
  return std::to_string(last_number_);
}

void coordinator::discharge(const txn_discharge& request, const done_handler& then) {
  const auto number = number_of(request.txn_id);
  const auto found = open_.find(number);
  if (found == open_.end()) return then(unknown_id());
  for (const auto& [in, work] : found->second.parts) {
    if (in->has_partial_message(number)) set_rollback_only(number, "one of its messages is incomplete");
  }
  const auto failure = found->second.failure;
  if (!request.fail && failure.empty()) return commit_next(number, then);
  roll_back(number);
  if (request.fail) return then(std::nullopt);
  then(terminus_error{condition::transaction_rollback, "the transaction was rolled back: " + failure});
}

void coordinator::commit_next(std::uint64_t number, const done_handler& then) {
  auto& parts = open_.at(number).parts;
  auto next =
      std::ranges::find_if(parts, [](const auto& one) { return one.second.publishes.publish_count() != 0; });
  const bool publishes = next != parts.end();
  if (!publishes)
    next = std::ranges::find_if(parts, [](const auto& one) { return !one.second.delivery_ids.empty(); });
  if (next == parts.end()) {
    open_.erase(number);
    return then(std::nullopt);
  }
  auto& in = *next->first;
  auto& work = next->second;
  const auto on_committed = [this, number, then, publishes, &in, &work](const reply& response) {
    if (!publishes) in.on_committed(std::exchange(work.delivery_ids, {}));
    if (!std::holds_alternative<refusal>(response.what)) return commit_next(number, then);
    roll_back(number);
    then(terminus_error{
        condition::precondition_failed,
        "a queue is full or unavailable, so the transaction may have taken effect only in part"});
  };
  broker_.commit(publishes ? work.publishes : work.outcomes, in.channel(), on_committed);
}

void coordinator::roll_back(std::uint64_t number) {
  for (auto& [in, work] : open_.at(number).parts) roll_back(*in, work);
  open_.erase(number);
}

void coordinator::roll_back(session& in, part& work) {
  broker_.rollback(work.publishes, in.channel());
  broker_.rollback(work.outcomes, in.channel());
  in.on_rolled_back(work.delivery_ids);
}

coordinator::part* coordinator::enlist(std::uint64_t number, session& in) {
  const auto found = open_.find(number);
  return found == open_.end() ? nullptr : &found->second.parts[&in];
}

void coordinator::set_rollback_only(std::uint64_t number, std::string_view reason) {
  const auto found = open_.find(number);
  if (found != open_.end() && found->second.failure.empty()) found->second.failure = reason;
}

void coordinator::on_detached(const link_endpoint& controller) {
  for (auto next = open_.begin(); next != open_.end();) {
    const auto one = next++;
    if (one->second.controller == &controller) roll_back(one->first);
  }
}

void coordinator::on_ended(session& ended) {
  for (auto& [number, one] : open_) {
    const auto removed = one.parts.extract(&ended);
    if (!removed) continue;
    roll_back(ended, removed.mapped());
    set_rollback_only(number, "a session that took part in it has ended");
  }
}

void coordinator::describe(channel_report& report) const {
  for (const auto& numbered : open_) {
    for (const auto& [in, work] : numbered.second.parts) {
      if (in->channel().number != report.number) continue;
      report.is_transactional = true;
      report.uncommitted += work.publishes.publish_count();
      report.uncommitted_answers += work.delivery_ids.size();
    }
  }
}

}  // namespace posthorn::amqp10
