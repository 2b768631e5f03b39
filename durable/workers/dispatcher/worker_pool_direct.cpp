// The direct connections of workers whose home is another node. See credit_loans.hpp.
#include <utility>

#include "durable/workers/dispatcher/worker_pool.hpp"

namespace posthorn::workers {

bool worker_pool::attach_direct(node_number home, worker_info info,
                                std::shared_ptr<worker_connection> connection) {
  const auto id = info.joins;
  if (workers_.contains(id)) return false;
  info.credit = loan_in({});
  auto& added = add(id, std::move(info), std::move(connection));
  added.direct.home = home;
  join_home(added);
  return true;
}

bool worker_pool::claim_directly(const hub_message& claim) {
  const auto found = workers_.find(claim.worker);
  if (found == workers_.end()) return false;
  auto& at = found->second;
  if (!at.direct.has_loan || at.report.is_draining || at.tasks.contains(claim.grant) ||
      !at.gate.fits_loan(claim.terms))
    return false;
  on_claim(at, out_.self, claim);
  return true;
}

bool worker_pool::has_loan(worker_id id) const {
  const auto found = workers_.find(id);
  return found != workers_.end() && found->second.direct.has_loan;
}

void worker_pool::on_home_offer(worker_id id) {
  const auto found = workers_.find(id);
  if (found != workers_.end() && found->second.is_direct() && found->second.direct.session == 0)
    join_home(found->second);
}

void worker_pool::on_home_gone(worker_id id, bool is_lost) {
  const auto found = workers_.find(id);
  if (found != workers_.end() && found->second.is_direct()) leave_home(found->second, is_lost);
}

void worker_pool::join_home(worker& at) {
  at.direct.session = ++last_session_;
  at.direct.ticket = 0;
  report_usage(at);
}

// The leader then releases the tasks, which aborts them.
void worker_pool::leave_home(worker& at, bool is_lost) {
  at.direct.session = 0;
  at.direct.has_loan = false;
  report_open_tasks(at, is_lost);
}

void worker_pool::on_loan(worker& at, const hub_message& message) {
  if (at.direct.session == 0 || message.grant != at.direct.session) return;
  at.gate.set_credit(loan_in(message.content));
  at.direct.ticket = message.ticket;
  at.direct.has_loan = !message.content.head.empty();
  if (!at.direct.has_loan) report_usage(at);
}

void worker_pool::on_usage(worker& at, node_number from, const hub_message& message) {
  auto given = usage_in(message.content, out_.now);
  const auto before = at.lender.borrowers().find(from);
  const bool was_busy = before != at.lender.borrowers().end() && !before->second.last.used.accounts.empty();
  if (was_busy || given.ended > 0) at.report.active_at = out_.now;
  at.report.ended += given.ended;
  at.lender.on_report(from, message, std::move(given), at.gate);
  admit(at);
}

// Without a loan, claims at the home may be waiting for this change.
void worker_pool::plan_usage_report(worker& at) {
  auto& link = at.direct;
  if (link.session == 0) return;
  if (!link.has_loan && at.gate.usage() != link.reported) return report_usage(at);
  if (link.report_at != never_due) return;
  link.report_at = out_.now + usage_interval;
  checks_.emplace(link.report_at, at.report.id, no_grant);
}

void worker_pool::report_usage(worker& at, bool has_left) {
  auto& link = at.direct;
  checks_.erase({std::exchange(link.report_at, never_due), at.report.id, no_grant});
  if (link.session == 0) return;
  link.reported = at.gate.usage();
  usage_report all{.used = link.reported,
                   .open = at.report.open,
                   .ended = std::exchange(at.report.ended, 0),
                   .has_left = has_left};
  for (const auto& [kind, use] : attempts_of(at)) all.attempts_active_at[kind] = use.active_at;
  out_.send(link.home, {hub_verb::usage, at.report.id, link.session, link.ticket, item_of(all, out_.now)});
}

}  // namespace posthorn::workers
