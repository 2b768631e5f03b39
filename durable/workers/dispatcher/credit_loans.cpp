#include "durable/workers/dispatcher/credit_loans.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::workers {

namespace {

constexpr std::array<std::string_view, 3> names_of_lanes{"turns", "queries", "steps"};

std::size_t loan_count_in(const fields& from, std::string_view name) {
  return static_cast<std::size_t>(from.number_or(name));
}

item loan_item(const worker_credit& loan) {
  item out;
  out.head["t"] = "loan";
  for (std::size_t index = 0; index < loan.size(); ++index)
    out.head[names_of_lanes.at(index)] =
        boost::json::object{{"tasks", loan.at(index).tasks}, {"bytes", loan.at(index).bytes}};
  return out;
}

worker_credit part_of_credit(worker_credit whole, std::size_t parts) {
  for (auto& limit : whole) {
    limit.tasks /= parts;
    limit.bytes = limit.tasks == 0 ? 0 : limit.bytes / parts;
  }
  return whole;
}

}  // namespace

item item_of(const usage_report& report, std::int64_t now) {
  boost::json::array accounts, attempts;
  for (const auto& [index, used] : report.used.accounts)
    accounts.push_back(boost::json::object{{"index", index}, {"tasks", used.tasks}, {"bytes", used.bytes}});
  for (const auto& [kind, active_at] : report.attempts_active_at) {
    boost::json::object one{{"kind", kind}, {"limited", active_at == never_due}};
    one["age"] = now - std::min(active_at, now);
    attempts.push_back(std::move(one));
  }
  item out{.head = {{"t", "usage"},
                    {"running", report.used.turns_running},
                    {"reading", report.used.turns_reading},
                    {"ended", report.ended},
                    {"left", report.has_left}}};
  out.head["accounts"] = std::move(accounts);
  out.head["attempts"] = std::move(attempts);
  for (std::size_t index = 0; index < report.open.size(); ++index)
    out.head[names_of_lanes.at(index)] = report.open.at(index);
  return out;
}

usage_report usage_in(const item& from, std::int64_t now) {
  const fields all{from};
  usage_report out{.used = {.turns_running = loan_count_in(all, "running"),
                            .turns_reading = loan_count_in(all, "reading")},
                   .ended = loan_count_in(all, "ended"),
                   .has_left = all.flag("left")};
  for (std::size_t index = 0; index < out.open.size(); ++index)
    out.open.at(index) = loan_count_in(all, names_of_lanes.at(index));
  for (const auto& one : all.objects("accounts"))
    out.used.accounts[loan_count_in(one, "index")] = {loan_count_in(one, "tasks"),
                                                      loan_count_in(one, "bytes")};
  for (const auto& one : all.objects("attempts"))
    out.attempts_active_at[static_cast<std::uint32_t>(one.number("kind"))] =
        one.flag("limited") ? never_due : now - one.number("age");
  return out;
}

worker_credit loan_in(const item& from) {
  worker_credit out;
  for (std::size_t index = 0; index < out.size(); ++index) {
    const auto limit = fields{from}.object(names_of_lanes.at(index));
    out.at(index) = {loan_count_in(limit, "tasks"), loan_count_in(limit, "bytes")};
  }
  return out;
}

void credit_lender::on_report(node_number from, const hub_message& header, usage_report report,
                              admission& gate) {
  if (report.has_left) return on_node_lost(from, gate);
  auto& which = borrowers_[from];
  if (which.session != header.grant) which = {.session = header.grant};
  if (which.is == borrower::phase::recalled && which.ticket == header.ticket)
    which.is = borrower::phase::without_loan;
  which.last = std::move(report);
  gate.set_lent(total(gate));
}

void credit_lender::on_node_lost(node_number node, admission& gate) {
  if (borrowers_.erase(node) != 0) gate.set_lent(total(gate));
}

void credit_lender::review(admission& gate, std::size_t node_count) {
  if (borrowers_.empty()) return;
  if (gate.is_contended()) return recall();
  if (out_.now < lend_at_) return;
  for (auto& [node, one] : borrowers_) {
    if (one.is == borrower::phase::without_loan)
      lend(node, one, part_of_credit(gate.credit(), node_count), gate);
  }
}

void credit_lender::recall() {
  lend_at_ = out_.now + pause;
  for (auto& [node, one] : borrowers_) {
    if (one.is != borrower::phase::lent) continue;
    one.is = borrower::phase::recalled;
    out_.send(node, {hub_verb::loan, worker_, one.session, ++one.ticket});
  }
}

void credit_lender::lend(node_number to, borrower& which, const worker_credit& loan, admission& gate) {
  which.loan = loan;
  which.is = borrower::phase::lent;
  const auto with_loan = total(gate);
  const bool is_empty = std::ranges::all_of(loan, [](const auto& limit) { return limit.tasks == 0; });
  if (is_empty || !gate.can_lend(with_loan)) {
    which.is = borrower::phase::without_loan;
    lend_at_ = out_.now + pause;
    return;
  }
  gate.set_lent(with_loan);
  out_.send(to, {hub_verb::loan, worker_, which.session, ++which.ticket, loan_item(loan)});
}

credit_usage credit_lender::total(const admission& gate) const {
  credit_usage out;
  for (const auto& [node, one] : borrowers_)
    out += one.is == borrower::phase::without_loan ? one.last.used : gate.most_usage(one.last.used, one.loan);
  return out;
}

}  // namespace posthorn::workers
