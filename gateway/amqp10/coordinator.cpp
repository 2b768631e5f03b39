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

void coordinator::discharge(const txn_discharge& request, const done_handler& then, session* in) {
  const auto number = number_of(request.txn_id);
  const auto found = open_.find(number);
  if (found == open_.end()) return then(unknown_id());
  for (const auto& [member, work] : found->second.parts) {
    if (member->has_partial_message(number)) set_rollback_only(number, "one of its messages is incomplete");
  }
  const auto failure = found->second.failure;
  if (!request.fail && failure.empty()) return commit(number, in, then);
  roll_back(number);
  if (request.fail) return then(std::nullopt);
  broker_.count_commit(gateway::commit_report::status::aborted);
  then(terminus_error{condition::transaction_rollback, "the transaction was rolled back: " + failure});
}

void coordinator::commit(std::uint64_t number, session* in, const done_handler& then) {
  auto& parts = committing_.insert(open_.extract(number)).position->second.parts;
  // The discharging session takes part too, so that its link is not detached before the reply.
  if (in != nullptr) parts.try_emplace(in);
  std::vector<gateway::transaction_share> shares;
  shares.reserve(parts.size());
  for (auto& [member, work] : parts) shares.push_back({&work.held, &member->channel()});
  broker_.commit(std::move(shares), [this, number, then](const gateway::commit_report& report) {
    on_commit_ended(number, report, then);
  });
}

void coordinator::on_commit_ended(std::uint64_t number, const gateway::commit_report& report,
                                  const done_handler& then) {
  using status = gateway::commit_report::status;
  const auto ended = committing_.extract(number);
  const auto& parts = ended.mapped().parts;
  for (const auto& [in, work] : parts) {
    if (report.has_applied_answers) {
      in->on_committed(work.delivery_ids);
    } else if (report.is != status::unknown) {
      in->on_rolled_back(work.delivery_ids, outcome::released);
    }
  }
  if (report.is == status::committed) return then(std::nullopt);
  const terminus_error why{
      report.is_over_limit ? condition::transaction_rollback : condition::precondition_failed, report.text()};
  then(why);
  if (report.is != status::unknown) return;
  // The client cannot know whether it still has these deliveries.
  for (const auto& [in, work] : parts) {
    if (!work.delivery_ids.empty()) in->end(why);
  }
}

void coordinator::roll_back(std::uint64_t number) {
  auto& ended = open_.at(number);
  for (auto& [in, work] : ended.parts) {
    const bool is_excused = !ended.failure.empty() && in->channel().delivered.is_excused();
    roll_back(*in, work, is_excused ? outcome::released : outcome::returned);
  }
  open_.erase(number);
}

void coordinator::roll_back(session& in, part& work, outcome how) {
  broker_.rollback(work.held, in.channel());
  in.on_rolled_back(work.delivery_ids, how);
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
    roll_back(ended, removed.mapped(), outcome::returned);
    set_rollback_only(number, "a session that took part in it has ended");
  }
}

std::vector<session*> coordinator::sessions_of(std::uint64_t number) const {
  std::vector<session*> all;
  if (const auto found = open_.find(number); found != open_.end()) {
    for (const auto& [in, work] : found->second.parts) all.push_back(in);
  }
  return all;
}

std::vector<gateway::transaction*> coordinator::open_parts() {
  std::vector<gateway::transaction*> all;
  for (auto& numbered : open_) {
    for (auto& [in, work] : numbered.second.parts) all.push_back(&work.held);
  }
  return all;
}

void coordinator::describe(channel_report& report) const {
  for (const auto& numbered : open_) {
    for (const auto& [in, work] : numbered.second.parts) {
      if (in->channel().number != report.number) continue;
      report.is_transactional = true;
      report.uncommitted += work.held.publish_count();
      report.uncommitted_answers += work.delivery_ids.size();
    }
  }
}

}  // namespace posthorn::amqp10
