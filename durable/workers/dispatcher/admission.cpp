#include "durable/workers/dispatcher/admission.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::workers {

namespace {

std::size_t account_index(const claim_terms& terms) { return admission::account_of(terms.kind, terms.in); }

}  // namespace

void admission::limit_calls(std::uint32_t kind, std::uint64_t tasks_max) {
  accounts_.at(account_index({.kind = kind, .in = lane::steps})).tasks_max = tasks_max;
}

void admission::add(credit_claim& claim) {
  const auto index = account_index(claim.terms);
  expects(index < accounts_.size(), "a claim names a kind of its worker");
  if (claim.terms.isolated == isolation::alone) return alone_.push_back(&claim);
  if (claim.terms.isolated == isolation::suspect) return suspects_.push_back(&claim);
  accounts_[index].waiting.emplace(std::pair{claim.leader, claim.ticket}, &claim);
  backlogged_.insert(index);
}

admission::claim_list admission::admit() {
  claim_list out;
  if (std::exchange(owes_round_, false)) admit_ordinary(false, {}, out);
  const auto reserved = admit_isolated(out);
  admit_ordinary(runs_alone_ || !alone_.empty(), reserved, out);
  return out;
}

void admission::set_reading(credit_claim& claim, bool is_reading) {
  if (claim.is != credit_claim::phase::running || claim.terms.in != lane::turns) return;
  if (std::exchange(claim.is_reading, is_reading) == is_reading) return;
  turns_reading_ = is_reading ? turns_reading_ + 1 : turns_reading_ - 1;
}

void admission::stop_running(credit_claim& claim) {
  if (claim.is != credit_claim::phase::running) return;
  set_reading(claim, false);
  claim.is = credit_claim::phase::settling;
  if (claim.terms.in != lane::queries) --turns_running_;
  if (claim.terms.isolated == isolation::suspect) runs_suspect_[index_of(claim.terms.in)] = false;
  if (claim.terms.isolated != isolation::alone) return;
  runs_alone_ = false;
  owes_round_ = true;
}

void admission::remove(credit_claim& claim) {
  stop_running(claim);
  const auto was = std::exchange(claim.is, credit_claim::phase::removed);
  if (was == credit_claim::phase::waiting) stop_waiting(claim);
  if (was != credit_claim::phase::settling) return;
  auto& used = accounts_[account_index(claim.terms)];
  expects(used.tasks > 0, "credit returns only once");
  --used.tasks;
  used.bytes -= claim.terms.cost;
}

bool admission::fits(const claim_terms& terms) const {
  const auto& used = accounts_[account_index(terms)];
  const auto& limit = credit_[index_of(terms.in)];
  const auto tasks = used.tasks + used.lent.tasks;
  return tasks == 0 || (tasks < std::min<std::uint64_t>(limit.tasks, used.tasks_max) &&
                        used.bytes + used.lent.bytes + terms.cost <= limit.bytes);
}

bool admission::is_isolation_possible(const claim_terms& terms) const {
  if (runs_alone_) return false;
  const bool is_query = terms.in == lane::queries;
  if (terms.isolated == isolation::suspect)
    return !runs_suspect_[index_of(terms.in)] && (is_query || alone_.empty());
  return !runs_suspect_[index_of(lane::queries)] &&
         turns_running_ + lent_turns_running_ == (is_query ? turns_reading_ + lent_turns_reading_ : 0);
}

// Returns the accounts in which an isolated claim lacks only credit.
std::set<std::size_t> admission::admit_isolated(claim_list& out) {
  std::set<std::size_t> reserved;
  auto all = alone_;
  all.insert(all.end(), suspects_.begin(), suspects_.end());
  for (auto* const claim : all) {
    if (!is_isolation_possible(claim->terms)) continue;
    if (fits(claim->terms)) {
      run(*claim, out);
    } else {
      reserved.insert(account_index(claim->terms));
    }
  }
  if (runs_alone_) reserved.clear();
  return reserved;
}

void admission::admit_ordinary(bool only_queries, const std::set<std::size_t>& reserved, claim_list& out) {
  for (auto at = backlogged_.begin(); at != backlogged_.end();) {
    const auto index = *at++;  // `run` may erase it
    if (reserved.contains(index) || (only_queries && index % 3 != index_of(lane::queries))) continue;
    auto& from = accounts_[index];
    while (!from.waiting.empty()) {
      const auto next = from.waiting.upper_bound({from.served_last, UINT64_MAX});
      auto& claim = *(next == from.waiting.end() ? from.waiting.begin() : next)->second;
      if (!fits(claim.terms)) break;
      from.served_last = claim.leader;
      run(claim, out);
    }
  }
}

void admission::run(credit_claim& claim, claim_list& out) {
  stop_waiting(claim);
  claim.is = credit_claim::phase::running;
  auto& used = accounts_[account_index(claim.terms)];
  ++used.tasks;
  used.bytes += claim.terms.cost;
  if (claim.terms.in != lane::queries) ++turns_running_;
  if (claim.terms.isolated == isolation::suspect) runs_suspect_[index_of(claim.terms.in)] = true;
  if (claim.terms.isolated == isolation::alone) runs_alone_ = true;
  out.push_back(&claim);
}

void admission::stop_waiting(const credit_claim& claim) {
  if (claim.terms.isolated != isolation::none) {
    std::erase(claim.terms.isolated == isolation::alone ? alone_ : suspects_, &claim);
    return;
  }
  const auto index = account_index(claim.terms);
  accounts_[index].waiting.erase({claim.leader, claim.ticket});
  if (accounts_[index].waiting.empty()) backlogged_.erase(index);
}

// --- loans ---

credit_usage& credit_usage::operator+=(const credit_usage& other) {
  for (const auto& [index, used] : other.accounts) {
    accounts[index].tasks += used.tasks;
    accounts[index].bytes += used.bytes;
  }
  turns_running += other.turns_running;
  turns_reading += other.turns_reading;
  return *this;
}

credit_usage admission::usage() const {
  credit_usage out{.turns_running = turns_running_, .turns_reading = turns_reading_};
  for (std::size_t index = 0; index < accounts_.size(); ++index) {
    if (const auto& used = accounts_[index]; used.tasks > 0) out.accounts[index] = {used.tasks, used.bytes};
  }
  return out;
}

credit_usage admission::most_usage(credit_usage before, const worker_credit& loan) const {
  for (std::size_t index = 0; index < accounts_.size(); ++index) {
    const auto& limit = loan[index % 3];
    if (limit.tasks == 0 || !accounts_[index].is_lendable()) continue;
    auto& most = before.accounts[index];
    most = {std::max<std::uint64_t>(most.tasks, limit.tasks),
            std::max<std::uint64_t>(most.bytes, limit.bytes)};
  }
  // A turn may start there at any time, so nothing can run alone.
  before.turns_running = 1;
  before.turns_reading = 0;
  return before;
}

bool admission::can_lend(const credit_usage& total) const {
  return std::ranges::all_of(total.accounts, [this](const auto& entry) {
    const auto& [index, lent] = entry;
    const auto& limit = credit_[index % 3];
    return index < accounts_.size() && accounts_[index].tasks + lent.tasks <= limit.tasks &&
           accounts_[index].bytes + lent.bytes <= limit.bytes;
  });
}

void admission::set_lent(const credit_usage& total) {
  for (std::size_t index = 0; index < accounts_.size(); ++index) {
    const auto found = total.accounts.find(index);
    accounts_[index].lent = found == total.accounts.end() ? credit_usage::amount{} : found->second;
  }
  lent_turns_running_ = total.turns_running;
  lent_turns_reading_ = total.turns_reading;
}

bool admission::is_contended() const {
  return runs_alone_ || !alone_.empty() || !suspects_.empty() ||
         std::ranges::any_of(backlogged_,
                             [this](std::size_t index) { return accounts_[index].is_lendable(); });
}

bool admission::fits_loan(const claim_terms& terms) const {
  const auto& used = accounts_.at(account_index(terms));
  const auto& limit = credit_[index_of(terms.in)];
  return terms.isolated == isolation::none && used.is_lendable() && used.tasks < limit.tasks &&
         used.bytes + terms.cost <= limit.bytes;
}

}  // namespace posthorn::workers
