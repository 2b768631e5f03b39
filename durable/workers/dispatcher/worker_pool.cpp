#include "durable/workers/dispatcher/worker_pool.hpp"

#include "base/readable_text.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "access/service_manifest.hpp"
#include "base/time_span.hpp"
#include "durable/calls/call.hpp"
#include "durable/calls/call_heartbeat.hpp"

namespace posthorn::workers {

namespace {

hub_message offer_message(const worker_report& of) {
  const auto& manifest = *of.info.manifest;
  const auto& credit = of.info.credit;
  worker_offer offer{.service = manifest.service,
                     .release = manifest.release,
                     .tasks_max = {credit[0].tasks, credit[1].tasks, credit[2].tasks},
                     .is_draining = of.is_draining,
                     .started_at = of.info.started_at,
                     .join_key = of.info.join_key};
  for (const auto& kind : manifest.kinds) offer.kinds.push_back({kind.name, kind.version});
  return {.verb = hub_verb::offer, .worker = of.id, .content = item_of(offer)};
}

credit_limit credit_of_lane(const fields& credit, const std::string& name) {
  if (!credit.has(name)) throw invalid_item{"the field 'credit' lacks '" + name + "'"};
  const auto limit = credit.object(name);
  if (limit.number("tasks") == 0) throw invalid_item{"the credit for " + name + " must be at least 1 task"};
  return {static_cast<std::size_t>(limit.number("tasks")), static_cast<std::size_t>(limit.number("bytes"))};
}

}  // namespace

worker_credit credit_in(const item& from) {
  const auto credit = fields{from}.object("credit");
  return {credit_of_lane(credit, "turns"), credit_of_lane(credit, "queries"),
          credit_of_lane(credit, "steps")};
}

// --- workers ---

void worker_pool::attach(worker_id id, worker_info info, std::shared_ptr<worker_connection> connection) {
  broadcast(offer_message(add(id, std::move(info), std::move(connection)).report));
}

worker_pool::worker& worker_pool::add(worker_id id, worker_info info,
                                      std::shared_ptr<worker_connection> connection) {
  const auto& kinds = info.manifest->kinds;
  admission gate{kinds.size(), info.credit};
  for (std::uint32_t index = 0; index < kinds.size(); ++index) {
    if (kinds[index].is_activity && kinds[index].concurrency > 0)
      gate.limit_calls(index, static_cast<std::uint64_t>(kinds[index].concurrency));
  }
  const auto [added, is_new] = workers_.emplace(
      id, worker{{id, std::move(info), out_.date}, std::move(connection), std::move(gate), {out_, id}});
  expects(is_new, "a worker's id is unique");
  added->second.report.active_at = out_.now;
  return added->second;
}

result<void> worker_pool::receive(worker_id from, std::vector<item> items) {
  const auto found = workers_.find(from);
  if (found == workers_.end()) return refused("the worker is not attached");
  auto& sender = found->second;
  bool has_changed = false;
  try {
    for (auto& next : items) {
      const auto type = fields{next}.text("t");
      has_changed = has_changed || type == "credit" || type == "drain";
      on_item(sender, std::move(next));
    }
  } catch (const invalid_item& failure) {
    return refused(failure.what());
  }
  if (has_changed && !sender.is_direct()) broadcast(offer_message(sender.report));
  admit(sender);
  if (sender.stuck < stuck_max) return {};
  return overloaded(std::to_string(sender.stuck) + " aborted tasks have not ended: restart the worker");
}

void worker_pool::detach(worker_id id, bool is_to_blame) {
  const auto found = workers_.find(id);
  if (found == workers_.end()) return;
  auto& gone = found->second;
  const bool is_lost = is_to_blame && !gone.report.is_draining && gone.stuck < stuck_max;
  for (auto& [grant, open] : gone.tasks) check_at(gone, open, never_due);
  report_open_tasks(gone, is_lost);
  if (gone.is_direct()) {
    report_usage(gone, /*has_left=*/true);
  } else {
    if (is_lost) ++counters_of(gone).losses;
    broadcast(
        {.verb = hub_verb::gone, .worker = id, .content = {.head = {{"t", "gone"}, {"lost", is_lost}}}});
  }
  out_.prompt.dropped.push_back(std::move(gone.connection));
  workers_.erase(found);
}

void worker_pool::report_open_tasks(worker& at, bool is_lost) {
  for (auto& [grant, open] : at.tasks) {
    report_progress(at, open);
    if (open.is == task::phase::started) report(at, open, is_lost ? hub_verb::lost : hub_verb::interrupted);
  }
}

void worker_pool::on_item(worker& from, item next) {
  const fields all{next};
  const auto type = all.text("t");
  if (type == "drain") {
    from.report.is_draining = true;
    return;
  }
  if (type == "credit") {
    if (from.is_direct()) throw invalid_item{"a direct connection may not send credit"};
    from.report.info.credit = credit_in(next);
    from.lender.recall();
    return from.gate.set_credit(from.report.info.credit);
  }
  if (type == "warning") return on_warning(from, all);
  const bool is_result = type == "result" || type == "miss";
  if (!is_result && type != "read" && type != "end" && type != "progress")
    throw invalid_item{
        "a worker that serves may send only result, miss, end, read, progress, warning, credit and drain"};
  const auto grant = parse_grant(all.text("grant"));
  if (grant == 0) throw invalid_item{"the field 'grant' must be the 16 hexadecimal digits of a task"};
  // A worker that has reconnected may still report the tasks of its previous connection.
  const auto found = from.tasks.find(grant);
  if (found == from.tasks.end() || found->second.is != task::phase::started) return;
  if (type == "read") return on_read(from, found->second, std::move(next));
  if (type == "progress") return on_progress(from, found->second, all);
  report_progress(from, found->second);
  const bool ends = !is_result || all.flag("end");
  if (is_result) on_result(from, found->second, std::move(next));
  if (ends) end(from, found->second);
}

void worker_pool::on_warning(worker& from, const fields& given) {
  constexpr std::size_t kind_size_max = 64, text_size_max = 2000, warnings_max = 32;
  // A problem has one line, which includes the frames of a stack trace.
  const auto one_line = [&given](std::string_view field, std::size_t size_max) {
    std::string out;
    for (const char next : cut_between_characters(given.text(field), size_max)) {
      const bool is_space = static_cast<unsigned char>(next) <= ' ';
      if (!is_space || !out.ends_with(' ')) out += is_space ? ' ' : next;
    }
    return out;
  };
  auto kind = one_line("kind", kind_size_max), text = one_line("text", text_size_max);
  for (const auto what : {problem_kind::unread_signal, problem_kind::stalled_run}) {
    if (given.text_or("problem") != to_string(what)) continue;
    if (from.warnings.size() < warnings_max)
      from.warnings.push_back(
          {what, from.report.info.manifest->service, std::move(kind), std::move(text), out_.date});
    return;
  }
  if (from.logged_warning_count++ < warnings_max)
    out_.deferrable.warnings.push_back("a worker warns of the code of " + in_quotes(kind) + ": " + text);
}

void worker_pool::on_read(worker& from, task& which, item read) {
  if (which.is_aborted) return;
  if (++which.reads > reads_max)
    throw invalid_item{"a task has more than " + std::to_string(reads_max) + " unanswered reads"};
  which.active_at = out_.now;
  from.gate.set_reading(which.claim, true);
  report(from, which, hub_verb::output, std::move(read));
}

void worker_pool::on_progress(worker& from, task& which, const fields& given) {
  if (!which.heartbeat_timeout) throw invalid_item{"only a task with 'heartbeatTimeout' may send progress"};
  if (given.has("body")) {
    const auto body = given.body("body");
    if (body.size() > call_heartbeat::progress_size_max)
      throw invalid_item{"a progress may have at most " + std::to_string(call_heartbeat::progress_size_max) +
                         " bytes"};
    which.progress.bodies.clear();
    which.progress.head["body"] = which.progress.add_body(body);
  }
  which.active_at = out_.now;
  which.progress.head["t"] = "progress";
  which.progress.head["at"] = out_.date;
  if (which.silent_at != never_due) which.silent_at = out_.now + *which.heartbeat_timeout;
  if (which.progress_at <= out_.now) return report_progress(from, which);
  if (which.progress_at < which.check_at) check_at(from, which, which.progress_at);
}

void worker_pool::report_progress(const worker& at, task& which) {
  if (which.progress.head.empty()) return;
  which.progress_at = out_.now + call_heartbeat::interval;
  report(at, which, hub_verb::output, std::exchange(which.progress, {}));
}

void worker_pool::on_result(worker& from, task& which, item outcome) {
  const auto& terms = which.claim.terms;
  if (++which.results > terms.results_max)
    throw invalid_item{"a task has too many results: its limit is " + std::to_string(terms.results_max)};
  // The turn no longer waits for its reads.
  which.reads = 0;
  which.silent_at = never_due;
  from.gate.set_reading(which.claim, false);
  if (which.timeout_at != never_due) which.timeout_at = out_.now + terms.timeout;
  report(from, which, hub_verb::output, std::move(outcome));
}

void worker_pool::end(worker& at, task& which) {
  which.is = task::phase::ended;
  --at.report.open[index_of(which.claim.terms.in)];
  ++at.report.ended;
  if (which.claim.is == credit_claim::phase::removed) --at.stuck;
  check_at(at, which, never_due);
  at.gate.stop_running(which.claim);
  report(at, which, hub_verb::ended);
  if (which.is_released) erase(at, which);
}

// --- leaders ---

void worker_pool::on_message(node_number from, hub_message message) {
  const auto addressed = workers_.find(message.worker);
  if (addressed == workers_.end()) return;  // `gone` is on its way
  auto& at = addressed->second;
  if (message.verb == hub_verb::claim) return on_claim(at, from, message);
  if (message.verb == hub_verb::usage) return on_usage(at, from, message);
  if (message.verb == hub_verb::loan) return on_loan(at, message);
  if (message.verb == hub_verb::abort && !message.content.head.empty())
    return out_.write(at.connection, std::move(message.content));
  const auto found = at.tasks.find(message.grant);
  if (found == at.tasks.end()) return;
  auto& which = found->second;
  if (which.claim.leader != from || which.claim.ticket != message.ticket) return;
  if (message.verb == hub_verb::start) return on_start(at, which, std::move(message.content));
  if (message.verb == hub_verb::value) {
    on_value(at, which, std::move(message.content));
  } else if (message.verb == hub_verb::abort) {
    abort(at, which);
  } else {
    release(at, which);
  }
  admit(at);
}

void worker_pool::on_claim(worker& at, node_number from, const hub_message& message) {
  expects(!at.tasks.contains(message.grant), "a task has one claim at a worker");
  expects(message.terms.kind < at.report.info.manifest->kinds.size(), "a leader claims only offered kinds");
  auto& added = at.tasks[message.grant];
  added.claim = {from, message.ticket, message.grant, message.terms};
  added.active_at = out_.now;
  at.gate.add(added.claim);
  admit(at);
  // After `busy`, the leader asks other workers, too. A task that runs alone would then stall them all.
  if (added.claim.is == credit_claim::phase::waiting && message.terms.isolated != isolation::alone)
    report(at, added, hub_verb::busy);
}

void worker_pool::on_start(worker& at, task& which, item content) {
  expects(which.is == task::phase::claimed, "a task starts at most once");
  expects(which.claim.is == credit_claim::phase::running, "a task starts with a permit");
  if (content.head.empty()) return report(at, which, hub_verb::lost);
  const auto& terms = which.claim.terms;
  which.is = task::phase::started;
  which.active_at = out_.now;
  ++at.report.open[index_of(terms.in)];
  ++counters_of(at).tasks;
  if (terms.timeout > 0 && (has_timeouts_ || terms.in == lane::steps))
    which.timeout_at = out_.now + terms.timeout;
  if (const auto* const limit = content.head.if_contains("heartbeatTimeout");
      limit != nullptr && limit->is_int64())
    which.heartbeat_timeout = std::min<std::int64_t>(limit->get_int64(), time_span::longest.count());
  if (which.heartbeat_timeout > 0) which.silent_at = out_.now + *which.heartbeat_timeout;
  if (terms.in == lane::steps) {
    which.trial_end = out_.now + fields{content}.number_or("trial", calls::trial_min);
    content.head.erase("trial");
  }
  check_at(at, which, which.next_due());
  content.head["grant"] = grant_text(which.claim.grant);
  out_.write(at.connection, std::move(content));
}

void worker_pool::on_value(worker& at, task& which, item content) {
  if (which.is != task::phase::started || which.is_aborted || content.head.empty()) return;
  if (which.reads > 0) --which.reads;
  at.gate.set_reading(which.claim, which.reads > 0);
  content.head["grant"] = grant_text(which.claim.grant);
  out_.write(at.connection, std::move(content));
}

void worker_pool::abort(worker& at, task& which) {
  if (which.is != task::phase::started || std::exchange(which.is_aborted, true)) return;
  at.gate.set_reading(which.claim, false);
  which.silent_at = never_due;
  out_.write(at.connection, {.head = {{"t", "abort"}, {"grant", grant_text(which.claim.grant)}}});
  expect_end(at, which);
}

void worker_pool::release(worker& at, task& which) {
  if (which.is != task::phase::started) return erase(at, which);
  which.is_released = true;
  if (which.results < which.claim.terms.results_max) abort(at, which);
  expect_end(at, which);
}

void worker_pool::erase(worker& at, task& which) {
  const auto grant = which.claim.grant;
  at.gate.remove(which.claim);
  at.tasks.erase(grant);
  at.report.active_at = out_.now;
}

void worker_pool::admit(worker& at) {
  if (!at.report.is_draining) {
    for (const auto* const claim : at.gate.admit())
      out_.send(claim->leader, {hub_verb::permit, at.report.id, claim->grant, claim->ticket});
    at.lender.review(at.gate, peers_.size() + 1);
  }
  plan_usage_report(at);
}

void worker_pool::offer_all(node_number to) {
  for (const auto& [id, one] : workers_) {
    if (!one.is_direct()) out_.send(to, offer_message(one.report));
  }
}

void worker_pool::on_node_lost(node_number node) {
  for (auto& [id, one] : workers_) {
    if (one.is_direct() && one.direct.home == node) leave_home(one, /*is_lost=*/false);
    for (auto next = one.tasks.begin(); next != one.tasks.end();) {
      auto& which = (next++)->second;
      if (which.claim.leader == node) release(one, which);
    }
    one.lender.on_node_lost(node, one.gate);
    admit(one);
  }
}

void worker_pool::report(const worker& at, const task& which, hub_verb verb, item content) {
  if (which.is_released) return;
  out_.send(which.claim.leader,
            {verb, at.report.id, which.claim.grant, which.claim.ticket, std::move(content)});
}

void worker_pool::broadcast(const hub_message& message) {
  out_.send(out_.self, message);
  for (const auto peer : peers_) out_.send(peer, message);
}

// --- time ---

std::int64_t worker_pool::task::next_due() const {
  return std::min(
      {timeout_at, silent_at, stuck_at, trial_end, progress.head.empty() ? never_due : progress_at});
}

void worker_pool::expect_end(const worker& at, task& which) {
  if (which.stuck_at != never_due || which.claim.is == credit_claim::phase::removed) return;
  which.stuck_at = out_.now + stuck_after;
  if (which.stuck_at < which.check_at) check_at(at, which, which.stuck_at);
}

void worker_pool::check_at(const worker& at, task& which, std::int64_t time) {
  if (which.check_at != never_due) checks_.erase({which.check_at, at.report.id, which.claim.grant});
  which.check_at = time;
  if (time != never_due) checks_.emplace(time, at.report.id, which.claim.grant);
}

std::int64_t worker_pool::next_due() const {
  return checks_.empty() ? never_due : std::get<0>(*checks_.begin());
}

void worker_pool::on_time() {
  while (next_due() <= out_.now) {
    const auto [time, id, grant] = *checks_.begin();
    auto& at = workers_.at(id);
    if (grant == no_grant) {
      report_usage(at);
      continue;
    }
    on_check(at, at.tasks.at(grant));
    admit(at);
  }
}

void worker_pool::on_check(worker& at, task& which) {
  const bool has_timed_out = std::min(which.timeout_at, which.silent_at) <= out_.now;
  if (has_timed_out || which.progress_at <= out_.now) report_progress(at, which);
  if (has_timed_out) {
    item why;
    if (which.silent_at < which.timeout_at) why.head = {{"t", "timeout"}, {"silent", true}};
    which.timeout_at = which.silent_at = never_due;
    ++counters_of(at).timeouts;
    report(at, which, hub_verb::timed_out, std::move(why));
    abort(at, which);
    at.gate.stop_running(which.claim);
  }
  if (which.trial_end <= out_.now) {
    which.trial_end = never_due;
    at.gate.stop_running(which.claim);
  }
  if (which.stuck_at <= out_.now) {
    which.stuck_at = never_due;
    at.gate.remove(which.claim);
    if (at.stuck++ == 0) at.stuck_since = out_.date;
  }
  check_at(at, which, which.next_due());
}

// --- reports ---

service_counters& worker_pool::counters_of(const worker& which) {
  return out_.counters[which.report.info.manifest->service];
}

std::vector<worker_report> worker_pool::reports(std::int64_t now) const {
  std::vector<worker_report> out;
  for (const auto& [id, one] : workers_) {
    if (one.is_direct()) continue;
    auto& added = out.emplace_back(one.report);
    bool is_idle = one.tasks.empty();
    for (const auto& [node, other] : one.lender.borrowers()) {
      std::ranges::transform(added.open, other.last.open, added.open.begin(), std::plus{});
      is_idle = is_idle && other.last.used.accounts.empty();
    }
    added.idle_for = is_idle ? std::max<std::int64_t>(0, now - one.report.active_at) : 0;
  }
  return out;
}

std::vector<code_warning> worker_pool::warnings() const {
  std::vector<code_warning> out;
  for (const auto& [id, one] : workers_) out.insert(out.end(), one.warnings.begin(), one.warnings.end());
  return out;
}

std::map<std::uint32_t, worker_pool::attempt_usage> worker_pool::attempts_of(const worker& which) {
  std::map<std::uint32_t, attempt_usage> out;
  for (const auto& [grant, open] : which.tasks) {
    if (open.claim.terms.in != lane::steps || open.claim.is == credit_claim::phase::removed) continue;
    auto& use = out[open.claim.terms.kind];
    if (open.claim.is == credit_claim::phase::waiting) {
      use.waits_since = std::min(use.waits_since, open.active_at);
      continue;
    }
    ++use.attempts;
    // A time limit returns its credit.
    const bool will_end = std::min({open.timeout_at, open.silent_at, open.stuck_at}) != never_due;
    use.active_at = std::max(use.active_at, will_end ? never_due : open.active_at);
  }
  for (const auto& [node, other] : which.lender.borrowers()) {
    for (const auto& [kind, active_at] : other.last.attempts_active_at) {
      const auto used = other.last.used.accounts.find(admission::account_of(kind, lane::steps));
      if (used == other.last.used.accounts.end() || !out.contains(kind)) continue;
      out[kind].attempts += used->second.tasks;
      out[kind].active_at = std::max(out[kind].active_at, active_at);
    }
  }
  return out;
}

std::vector<standstill_report> worker_pool::standstills(std::int64_t now) const {
  std::vector<standstill_report> out;
  for (const auto& [id, one] : workers_) {
    const auto& manifest = *one.report.info.manifest;
    for (const auto& [kind, use] : attempts_of(one)) {
      const auto since = std::max(use.waits_since, use.active_at);
      if (use.attempts == 0 || since > now - standstill_after) continue;
      out.push_back(
          {manifest.service, manifest.kinds[kind].name, id, use.attempts, out_.date + (since - out_.now)});
    }
  }
  return out;
}

std::vector<stuck_report> worker_pool::stuck() const {
  std::vector<stuck_report> out;
  for (const auto& [id, one] : workers_) {
    if (one.stuck > 0) out.push_back({one.report.info.manifest->service, id, one.stuck, one.stuck_since});
  }
  return out;
}

}  // namespace posthorn::workers
