// Generated workflows go through generated histories, and a ledger checks their effects: tests/README.md.
#include "posthorn/test_cluster.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"
#include "tests/simulator/saga_diary.hpp"
#include "tests/simulator/saga_messages.hpp"

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <cstdlib>
#include <functional>
#include <iostream>

namespace saga_model {

using namespace std::chrono_literals;
using posthorn::id_reuse, posthorn::test_cluster, posthorn::test_node;
using tally = std::map<std::string, unsigned>;

request request_in(const boost::json::value& body) {
  return {body.at("after").to_number<unsigned>(), body.at("period").to_number<unsigned>()};
}

// Sends the replies of the worker, whose correlation ids the test tools cannot set.
auto relay() {
  return posthorn::durable<bank::Account>("relay").on<bank::Announce>([](auto& turn,
                                                                         bank::Announce::Reader wish) {
    const auto reply = boost::json::parse(wish.getKey().cStr());
    const std::string body{reply.at(2).as_string()};
    turn.raw().post_raw(
        wish.getExchange().cStr(),
        {std::string{reply.at(1).as_string()}, std::as_bytes(std::span{body}), posthorn::body_format::json},
        {std::string{reply.at(0).as_string()}}, /*must_exist=*/false);
  });
}

template <class Node>
class history {
public:
  template <class Settings>
  history(const Settings& settings, tally& seen) : random_{settings.seed}, seen_{seen}, node_{settings} {
    const auto saga = posthorn::workflow_kind<order, order>("saga", interpreter{code_, ledger_})
                          .template signals<nudge>()
                          .template update<inquiry, inquiry>()
                          .reuse(random_.one_in(2) ? id_reuse::join : id_reuse::refuse)
                          .idle_after(random_.one_in(2) ? 300ms : 1min);
    const auto act = posthorn::activity<order, order>("act",
                                                      [this](auto& call, auto wish, auto out) {
                                                        on_call(call, wish);
                                                        out.setPeriod(wish.getPeriod());
                                                      })
                         .at_once(1)
                         .retry({.attempts_max = usual_attempts, .first_delay = 400ms});
    const auto slow = posthorn::activity<order, order>("slow").by_workers().time_limit(3s);
    if (random_.one_in(2)) {
      node_.add(posthorn::service("sagas").shards(2).with(saga, act, slow), relay(), diary_kind(random_));
    } else {
      node_.add(saga, act, slow, relay(), diary_kind(random_));
    }
  }

  // Returns the broken promises.
  std::string play() {
    if (random_.one_in(3)) {
      if (random_.one_in(2)) break_node();
      if (start_with_signal(0, id_reuse::join) != "started")
        messages_.report("the first start has not started a run", 1);
      recover();
    }
    while (!describe(0)) send_start();
    for (auto left = 3 + random_.below(20); left != 0; --left) {
      pass(std::chrono::milliseconds{random_.below(random_.one_in(3) ? 10 : 1500)});
      disturb();
      recover_from_crash();
    }
    recover();
    is_down_ = false;
    for (auto retries = random_.below(3); settle(), retries != 0; --retries)
      random_.one_in(3) ? reset() : retry();
    // A call that was forgotten would now be made.
    pass(5s);
    audit(/*is_final=*/true);
    check_messages();
    ledger_.check_attempts();
    if (random_.one_in(3)) check_erasure();
    return ledger_.broken.empty() ? "" : ledger_.broken + code_.in_words() + log_;
  }

private:
  static constexpr bool is_cluster = std::is_same_v<Node, test_cluster>;
  static constexpr unsigned usual_attempts = 4;

  void note(const std::string& what) { log_ += std::to_string(node_.now() % 1'000'000) + ' ' + what + '\n'; }
  void count(const std::string& what) { ++seen_[what], note(what); }

  void send_start() {
    (void)node_.template send<order>("saga/0");
    node_.advance(is_cluster ? 20ms : 0ms);
  }

  void begin_attempt(const std::string& key, const request& what) {
    note((what.is_undo ? "undo " : "call ") + std::to_string(what.id) + " round " +
         std::to_string(what.round) + ' ' + key);
    ledger_.on_attempt(key, what);
  }

  void on_call(const posthorn::activity_call& call, order::Reader wish) {
    const auto why = static_cast<purpose>(wish.getAmount());
    const request what{wish.getAfter(), wish.getPeriod(), why == purpose::undo};
    const auto own = why == purpose::step ? code_.statements[what.id].attempts : 0;
    if (call.attempts() >= (own != 0 ? own : usual_attempts))
      ledger_.report("a call has too many attempts", what);
    if (call.attempts() >= usual_attempts) count("attempts beyond the activity's limit");
    if (call.attempts() + 1 == own) count("last attempts by a call's own limit");
    if (why != purpose::cleanup) return attempt(call.idempotency_key(), what);
    count(what.id == 0 ? "clean-ups" : "clean-ups of children");
    ledger_.on_cleanup(what);
    if (is_down_) throw std::runtime_error{"no connection"};
  }

  void attempt(const std::string& key, const request& what) {
    begin_attempt(key, what);
    if (is_down_ || random_.one_in(5)) throw std::runtime_error{"no connection"};
    if (!ledger_.decide(key, what, !random_.one_in(10))) throw posthorn::permanent_failure{"refused"};
    if (random_.one_in(6)) throw std::runtime_error{"the reply was lost"};
  }

  // The worker takes requests, and has their effects up to five seconds later. It acknowledges them at once, so
  // the node cannot wait for an attempt that has timed out. The worker stops such an attempt, unless it has its retry.
  void work() {
    const auto text = [](const auto& message, posthorn::property which) {
      return std::string{posthorn::text_property(message->properties(), which).value()};
    };
    const auto body = [](const auto& message) {
      return std::string{reinterpret_cast<const char*>(message->body().data()), message->body().size()};
    };
    using enum posthorn::property;
    while (const auto taken = is_down_ ? nullptr : node_.take("slow")) {
      const auto what = request_in(boost::json::parse(body(taken)));
      begin_attempt(text(taken, message_id), what);
      running_.emplace(node_.now() + random_.below(5000), taken);
      // The timeout began when the request was published, which was after the previous poll.
      const auto timeout = code_.statements[what.id].attempt_timeout;
      deadlines_[text(taken, message_id)] = timeout != 0 ? polled_at_ + timeout : INT64_MAX;
    }
    if (!is_down_) polled_at_ = node_.now();
    while (!running_.empty() && running_.begin()->first <= node_.now()) {
      const auto done = running_.begin()->second;
      if (deadlines_.at(text(done, message_id)) <= node_.now()) {
        running_.erase(running_.begin());
        continue;
      }
      const bool is_ok = ledger_.decide(text(done, message_id), request_in(boost::json::parse(body(done))),
                                        !random_.one_in(10));
      note("the worker ends " + text(done, message_id));
      const auto sent = node_.template send<bank::Announce>("relay/1", [&](auto reply) {
        reply.setExchange(text(done, reply_to));
        reply.setKey(boost::json::serialize(boost::json::array{text(done, correlation_id),
                                                               is_ok ? "Remind" : "posthorn.error",
                                                               is_ok ? body(done) : "\"refused\""}));
      });
      node_.advance(is_cluster ? 50ms : 0ms);
      if (!sent.confirmed()) return;
      running_.erase(running_.begin());
    }
  }

  void pass(std::chrono::milliseconds time) {
    for (; time > 0ms; time -= 500ms) {
      node_.advance(std::min<std::chrono::milliseconds>(time, 500ms));
      if (!has_fault_) work();
      recover_from_crash();
    }
  }

  void recover_from_crash() {
    if constexpr (!is_cluster) {
      if (node_.has_crashed()) recover();
    }
  }

  void disturb() {
    switch (random_.below(14)) {
      case 0: is_down_ = !is_down_; break;
      case 1: send_signal(); break;
      case 2: join_with_signal(); break;
      case 8:
      case 9: send_update(); break;
      case 10:
        if (random_.one_in(2)) recover(), reset();
        break;
      case 11: code_.is_replaced ? replace() : join_with_signal(); break;
      case 3:
        if (random_.one_in(2)) count("cancels"), (void)node_.cancel_run("saga/0");
        break;
      case 4:
      case 5: recover(), retry(); break;
      case 6:
      case 7: recover(), break_node(); break;
      case 12:
        if (random_.one_in(2)) recover(), deploy();
        break;
      default: break;
    }
  }

  void deploy() {
    count("deploys");
    ledger_.is_deployed = true;
    if constexpr (is_cluster) {
      has_fault_ = true;
      for (int node = 1; node <= 3; ++node) node_.restart(node);
    } else {
      node_.restart();
    }
  }

  // An ended run is kept for seven days. Only a standalone node can skip that time.
  void check_erasure() {
    if constexpr (!is_cluster) {
      node_.crash_and_restart(8 * 24h);
      node_.advance(5s);
      if (!describe(0)) {
        count("erased runs");
        take_dead_signals();
        messages_.check_signals_after_erasure();
      }
      const auto started = node_.template start_run<order>("saga/0", order_for(0, 0));
      if (started && *started) ledger_.report("a name has started a second run", {});
    }
  }

  // A node that is cut off refuses requests, too.
  static bool is_from_run(const posthorn::error& why) {
    return why.code == posthorn::errc::refused &&
           (!is_cluster || why.text.starts_with("the run ") || why.text.starts_with("the step ") ||
            why.text == "declined");
  }

  // Repeats a request, which must be idempotent, until its outcome is known.
  template <class Request>
  auto until_decided(const Request& send) {
    for (int tries = 1;; ++tries) {
      auto outcome = send();
      if (outcome || is_from_run(outcome.error())) return outcome;
      if (tries == 10) throw std::runtime_error{outcome.error().text + '\n' + log_};
      recover();
      node_.advance(500ms);
      // A signal waits while its run is stopped.
      if (const auto run = describe(0); run && state_of(*run) == "stopped") retry();
    }
  }

  void send_signal() {
    const auto number = messages_.next_number();
    const auto sent = node_.template send<nudge>("saga/0", numbered(number));
    note("signal " + std::to_string(number) + ": sent");
    confirmations_[number] = [sent] { return sent.confirmed(); };
  }

  // Returns "started", "joined" or the refusal. The run's own input has the variant 0.
  std::string start_with_signal(unsigned variant, id_reuse policy) {
    const auto number = messages_.next_number();
    const auto started = until_decided([&] {
      return node_.template signal_with_start<order, nudge>("saga/0", order_for(0, variant), numbered(number),
                                                            {policy, std::to_string(number), 2s});
    });
    messages_.on_signal(number, static_cast<bool>(started));
    const auto outcome = !started ? started.error().text : *started ? "started" : "joined";
    note("signal " + std::to_string(number) + ": " + outcome);
    if (started) count("signals that " + outcome + " a run");
    return outcome;
  }

  void join_with_signal() {
    const auto variant = random_.below(2);
    const auto policy = random_.one_in(2) ? id_reuse::join : id_reuse::refuse;
    const auto outcome = start_with_signal(variant, policy);
    if (outcome.starts_with("the run has ended")) return;
    const bool must_refuse = variant != 0 && policy == id_reuse::refuse;
    if (must_refuse) count("refused starts");
    if (outcome.find(must_refuse ? "exists with another input" : "joined") == std::string::npos)
      ledger_.report("a start has ignored its policy", {});
  }

  void replace() {
    recover();
    const auto state = state_of(describe(0).value());
    if (is_active(state)) return;
    audit(/*is_final=*/false);
    const bool must_start = state != "compensation_failed";
    if (must_start) {
      count("replaced runs");
      is_history_whole_ = false;
      ledger_.on_replacement();
      messages_.before_erasure(describe(0).value());
    }
    const auto outcome = start_with_signal(0, id_reuse::start_new);
    const bool owes_undo =
        outcome.find("may still succeed") != std::string::npos || outcome.ends_with("has not ended yet");
    if ((outcome == "started") != must_start && !owes_undo)
      ledger_.report("a start has ignored its policy", {});
  }

  // Returns nullopt if the update is still open, or was lost.
  std::optional<std::string> ask_update(unsigned number, std::chrono::milliseconds within) {
    const auto answer = node_.template update_run<inquiry, inquiry>(
        "saga/0", numbered(number), {.key = std::to_string(number), .within = within});
    if (!answer && !is_from_run(answer.error())) return std::nullopt;
    const auto reply = answer ? std::to_string((*answer)->get().getAmount()) : answer.error().text;
    note("update " + std::to_string(number) + ": " + reply);
    messages_.on_reply(number, reply);
    return answer ? "answered" : reply;
  }

  void send_update() {
    if (updates_.empty() || !random_.one_in(4)) updates_.push_back(messages_.next_number());
    ask_update(updates_.back(), 50ms);
  }

  void check_messages() {
    for (const auto number : updates_) {
      const auto reply = ask_update(number, 20s);
      reply ? count("updates: " + *reply) : messages_.report("an update is never answered", number);
    }
    for (const auto& [number, is_confirmed] : confirmations_) {
      if (is_confirmed()) messages_.on_signal(number, /*is_accepted=*/true);
    }
    take_dead_signals();
    const auto run = describe(0).value();
    if (run.at("next").is_null()) {
      messages_.check_signals(run);
      messages_.check_updates(run, is_history_whole_);
    }
    messages_.before_erasure(run);
  }

  // The first dead letter creates the queue.
  posthorn::envelope_ptr next_dead_letter() {
    try {
      return node_.take("saga.dead");
    } catch (const posthorn::test_failure& e) {
      note(e.what());
      return nullptr;
    }
  }

  // The signal of a start is JSON.
  void take_dead_signals() {
    while (const auto letter = next_dead_letter()) {
      const auto type = posthorn::text_property(letter->properties(), posthorn::property::type).value_or("");
      if (type != posthorn::type_of<nudge>() && !type.ends_with("Deposit")) continue;
      const std::string_view text{reinterpret_cast<const char*>(letter->body().data()),
                                  letter->body().size()};
      boost::json::value body;
      if (text.starts_with('{')) {
        body = boost::json::parse(text);
      } else {
        const posthorn::read_struct<nudge> signal{letter->body()};
        body.emplace_object()["amount"] = signal.get().getAmount();
      }
      note("a dead letter: " + boost::json::serialize(body));
      messages_.on_dead_letter(body);
    }
  }

  void reset() {
    const auto count_before = describe(0).value().at("step_count").template to_number<unsigned>();
    const auto step = 1 + random_.below(std::max(count_before, 1U));
    const auto plan = until_decided([&] { return node_.plan_reset("saga/0", step); });
    if (!plan) return count("refused resets");
    audit(/*is_final=*/false);
    const auto steps = describe(0).value().at("steps").as_array();
    std::map<request, unsigned> effects;
    for (const auto& one : plan->repeated) {
      if (one.number > steps.size()) return;
      if (one.has_same_key || one.kind == "send") continue;
      const auto what = request_in(steps[one.number - 1].at("input").at("body"));
      if (one.kind == "child") {
        ledger_.on_repeat({what.id - 1, what.round});
      } else {
        ledger_.on_repeat(what);
        effects[what] = ledger_.effects_of(what);
      }
    }
    is_history_whole_ = false;
    note("reset to step " + std::to_string(step));
    if (random_.one_in(4)) break_node();
    if (!until_decided([&] { return node_.reset_run(*plan); })) return recover();
    recover();
    count(step == 1 ? "resets to the beginning" : "resets to a later step");
    if (plan->redelivered != 0) count("resets that redeliver");
    effects_before_reset_ = std::move(effects);
  }

  void check_steps(const request& body, const boost::json::value& run, const std::set<unsigned>& named) {
    const auto state = state_of(run);
    const auto says = [](const boost::json::value& text, const char* part) {
      return text.is_string() && text.get_string().find(part) != boost::json::string::npos;
    };
    const bool has_returned = has_completed(run) || state == "failed";
    if (has_returned) ledger_.check_cleanup(body, false);
    const bool has_cleaned_up =
        state == "cancelled" && is_history_whole_ && !says(run.at("failure"), "was skipped");
    if (run.at("next").is_null() && (has_cleaned_up || has_returned))
      sent_notes{run}.check_locks(ledger_, body);
    auto kept = named;
    for (const auto& step : run.at("steps").as_array()) {
      const bool is_done = step.at("state") == "done";
      if (step.at("kind") == "on_cancel" && state == "cancelled" && (is_done || is_history_whole_))
        ledger_.check_cleanup(body, !says(run.at("failure"), "was skipped"));
      if (!code_.is_replaced && says(step.at("failure"), "another input"))
        ledger_.report("a retry or a reset counts as a reused id", body);
      if (step.at("kind") != "call" || !is_done || !has_completed(run)) continue;
      const auto what = request_in(step.at("input").at("body"));
      kept.insert(what.id);
      const auto before = effects_before_reset_.find(what);
      if (before == effects_before_reset_.end()) continue;
      count("effects that a reset repeated");
      if (ledger_.effects_of(before->first) == before->second)
        ledger_.report("a reset has kept a key", before->first);
    }
    if (run.at("next").is_null() && has_completed(run) && run.at("waits_for").as_array().empty())
      ledger_.check_kept(body, kept);
  }

  void break_node() {
    const auto how = random_.below(4);
    count("faults");
    if constexpr (is_cluster) {
      const int victim = 1 + static_cast<int>(random_.below(3));
      has_fault_ = true;
      if (how == 0) node_.restart(victim);
      if (how == 1) node_.crash(victim);
      if (how == 2) node_.pause(victim);
      if (how == 3) node_.partition({victim}, {victim % 3 + 1, (victim + 1) % 3 + 1});
    } else {
      has_fault_ = how > 1;
      if (how == 0) node_.restart();
      if (how == 1) node_.crash_and_restart(std::chrono::milliseconds{random_.below(3000)});
      const auto point = posthorn::fault_points[random_.below(std::size(posthorn::fault_points))];
      if (has_fault_) node_.fail_at(point, 1 + random_.below(6));
    }
  }

  void recover() {
    if (!std::exchange(has_fault_, false)) return;
    note("recovery");
    if constexpr (is_cluster) {
      node_.repair();
    } else {
      node_.crash_and_restart();
    }
  }

  std::optional<boost::json::value> describe(unsigned body) {
    for (int tries = 1;; ++tries) {
      try {
        return boost::json::parse(node_.describe_run("saga/" + std::to_string(body)));
      } catch (const posthorn::test_failure& e) {
        if (std::string_view{e.what()}.find("there is no run") != std::string_view::npos) return std::nullopt;
        // A node that was cut off refuses requests until it has found the new leader.
        if (!is_cluster || tries == 5) throw;
      }
      node_.advance(500ms);
    }
  }
  static std::string state_of(const boost::json::value& run) {
    return std::string{run.at("state").as_string()};
  }
  // A run that completes after an undo was given up has the state `compensation_failed`.
  static bool has_completed(const boost::json::value& run) {
    return !is_active(state_of(run)) && run.at("failure").is_null();
  }
  static bool is_active(const std::string& state) {
    return state == "running" || state == "compensating" || state == "stopped";
  }

  void retry() {
    const auto state = state_of(describe(0).value());
    if (state == "stopped") {
      ledger_.has_bug = false;
    } else if (state.ends_with("failed")) {
      audit(/*is_final=*/false);
      messages_.before_retry(describe(0).value());
      is_history_whole_ = false;
    } else {
      return;
    }
    count("retries of " + state);
    (void)node_.retry_run("saga/0");
    node_.advance(is_cluster ? 50ms : 0ms);
  }

  template <class Visit>
  void each_run(const Visit& visit) {
    for (unsigned body = 0; body < code_.statements.size(); ++body) {
      if (body != 0 && code_.statements[body - 1].what != op::child) continue;
      if (const auto run = describe(body)) visit(body, *run);
    }
  }

  void settle() {
    bool is_busy = true;
    for (int left = 200; is_busy && left != 0; --left) {
      pass(1500ms);
      is_busy = !running_.empty();
      each_run([&](unsigned, const auto& run) {
        is_busy = is_busy || is_active(state_of(run));
        if (state_of(run) == "stopped") retry();
      });
    }
  }

  // A retry erases what a run has named, so each is preceded by an audit.
  void audit(bool is_final) {
    each_run([this](unsigned, const auto& run) {
      for (const auto& step : run.at("unknown_outcomes").as_array()) {
        count("unknown outcomes");
        ledger_.on_unknown(request_in(step.at("input").at("body")));
      }
    });
    each_run([&](unsigned body, const boost::json::value& run) {
      note(boost::json::serialize(run));
      const auto state = state_of(run);
      if (is_active(state)) return is_final ? ledger_.report("a run does not end", {body}) : void();
      if (is_final && body == 0) count(state);
      // A cancellation may come before the first result of a worker.
      if (run.at("step_count") == 0 && state == "cancelled") return;
      const auto round = static_cast<unsigned>(
          std::stoul(run.at("steps").at(0).at("result").at("body").as_string().c_str()));
      if (const sent_notes notes{run}; is_final && notes.count != 0) {
        const auto diary = node_.template state<bank::Account>(diary_of(std::to_string(body), round));
        notes.check_diary(ledger_, {body, round}, diary.get());
      }
      std::set<unsigned> named;
      for (const auto& step : run.at("failed_compensations").as_array())
        named.insert(request_in(step.at("input").at("body")).id);
      check_steps({body, round}, run, named);
      if (named.empty() == (state == "compensation_failed"))
        ledger_.report("a state hides a failed compensation", {body, round});
      if (!has_completed(run)) ledger_.check_undone({body, round}, named);
      for (unsigned earlier = 1; body == 0 && earlier < round; ++earlier)
        ledger_.check_undone({0, earlier}, {});
    });
  }

  dice random_;
  tally& seen_;
  const program code_{random_};
  ledger ledger_{code_};
  message_ledger messages_{ledger_};
  std::vector<unsigned> updates_;
  std::map<unsigned, std::function<bool()>> confirmations_;  // by the number of a signal
  std::map<request, unsigned> effects_before_reset_;
  bool is_history_whole_ = true;
  std::string log_;
  bool is_down_ = false, has_fault_ = false;
  std::multimap<std::int64_t, posthorn::envelope_ptr> running_;  // by the time of their effects
  std::map<std::string, std::int64_t> deadlines_;                // of the last attempt of each key
  Node node_;
  std::int64_t polled_at_ = node_.now();
};

// A fourth crash could make the node take a message for poison.
void plan_worker_faults(simulated_worker::mode& workers, std::uint64_t seed) {
  dice random{~seed};
  // The relay sends `posthorn.error`, which a worker may not.
  workers.serves = [](const posthorn::actor_kind& kind) { return kind.name != "relay"; };
  workers.crashes_left = random.below(4);
  workers.cached_runs_max = random.one_in(2) ? random.below(2) : 100;
  workers.latency_max = random.one_in(2) ? 20ms : 0ms;
}

template <class Node, class Settings>
void play_histories(std::uint64_t usual_count, simulated_worker::mode* workers = nullptr) {
  const char *const first = std::getenv("SAGA_SEED"), *const wanted = std::getenv("SAGA_COUNT");
  const std::uint64_t begin = first != nullptr ? std::stoull(first) : 1;
  const std::uint64_t count = wanted != nullptr ? std::stoull(wanted) : first != nullptr ? 1 : usual_count;
  tally seen;
  for (auto seed = begin; seed < begin + count; ++seed) {
    INFO("SAGA_SEED=" << seed);
    if (workers != nullptr) plan_worker_faults(*workers, seed);
    const auto broken = history<Node>{Settings{.seed = seed}, seen}.play();
    if (!broken.empty()) FAIL(broken);
  }
  std::string counts;
  for (const auto& [what, times] : seen) counts += what + ": " + std::to_string(times) + '\n';
  if (wanted != nullptr) std::cout << counts;
  INFO(counts);
  CHECK(seen["completed"] + seen["failed"] + seen["cancelled"] + seen["compensation_failed"] == count);
  if (workers != nullptr) CHECK(workers->task_count >= count);
  // Each kind of event and of end has occurred.
  if (count >= 200) CHECK(seen.size() == 30);
}

TEST_CASE("generated sagas keep their promises on a node", "[sagas][saga-node]") {
  play_histories<test_node, posthorn::test_settings>(POSTHORN_SIMULATOR_COUNT);
}

TEST_CASE("generated sagas keep their promises in a cluster", "[sagas][saga-cluster]") {
  play_histories<test_cluster, posthorn::test_cluster_settings>(1 + POSTHORN_SIMULATOR_COUNT / 30);
}

TEST_CASE("generated sagas keep their promises in C++ workers of a node", "[sagas][saga-worker-node]") {
  simulated_worker::mode workers;
  play_histories<test_node, posthorn::test_settings>(1 + POSTHORN_SIMULATOR_COUNT / 10, &workers);
}

TEST_CASE("generated sagas keep their promises in C++ workers of a cluster", "[sagas][saga-worker-cluster]") {
  simulated_worker::mode workers;
  play_histories<test_cluster, posthorn::test_cluster_settings>(1 + POSTHORN_SIMULATOR_COUNT / 150, &workers);
}

TEST_CASE("the model of sagas finds planted defects", "[sagas]") {
  // Each search begins at a seed that has found the defect, and goes on if the histories have changed since.
  const auto planted = GENERATE(table<std::string, std::string, unsigned>(
      {{"cancel_forgotten", "an attempt started after its compensation", 42},
       {"child_not_rerun", "the result of an undone round", 9},
       {"failed_undo_counts", "neither undone nor named", 42},
       {"outcome_lost", "neither undone nor named", 11},
       {"update_unanswered", "an update is never answered", 2},
       {"cleanup_early", "a step went on during the clean-up", 243},
       {"reuse_joins", "a start has ignored its policy", 2},
       {"reset_drops_signals", "a signal is lost", 19},
       {"retry_overtaken", "a message has overtaken another", 3},
       {"end_drops_signals", "a signal is lost", 1},
       {"retry_drops_signals", "a signal is lost", 169},
       {"failure_not_undone", "a failure before its undo", 7},
       {"loser_not_undone", "neither kept nor undone", 3},
       {"name_not_remembered", "a name has started a second run", 12}}));
  INFO(std::get<0>(planted));
  tally seen;
  bool is_found = false;
  const std::uint64_t first = std::get<2>(planted);
  for (auto seed = first; seed < first + 500 && !is_found; ++seed) {
    const posthorn::test_settings settings{.seed = seed, .defects = {.in_workflows = std::get<0>(planted)}};
    is_found = history<test_node>{settings, seen}.play().find(std::get<1>(planted)) != std::string::npos;
  }
  CHECK(is_found);
}

TEST_CASE("the ledger of sagas finds shared keys, and double or missing effects", "[sagas]") {
  dice random{1};
  program code{random};
  code.statements = {{op::call}};
  ledger book{code};
  book.on_success(0, 0, {});
  book.on_attempt("a", {0, 1});
  book.on_attempt("a", {0, 2});
  for (const auto* key : {"a", "b"}) book.decide(key, {0, 1}, true);
  for (const auto* promise : {"without an effect", "a key is shared", "happened twice"})
    CHECK_THAT(book.broken, Catch::Matchers::ContainsSubstring(promise));
}

TEST_CASE("the ledgers of sagas find wrong clean-ups, signals and replies", "[sagas]") {
  dice random{1};
  program code{random};
  code.statements = {{.what = op::call, .end = 1}};
  ledger book{code};
  book.check_cleanup({0, 1}, true);
  book.on_attempt("a", {0, 1, true});
  book.on_cleanup({0, 1});
  book.check_cleanup({0, 1}, false);
  message_ledger messages{book};
  messages.on_signal(1, /*is_accepted=*/false);
  for (const auto* reply : {"the run has ended", "7"}) messages.on_reply(1, reply);
  const auto shown = boost::json::parse(R"({"body": {"amount": 1}})");
  const boost::json::object taken{{"kind", "update"}, {"state", "done"}, {"result", shown}},
      answer{{"kind", "answer"}};
  const boost::json::object run{{"steps", {taken, taken, answer}}, {"unread_signals", {shown, shown}}};
  messages.check_signals(run);
  messages.check_updates(run, /*is_whole=*/true);
  for (const auto* promise :
       {"has not cleaned up", "before the clean-up", "without a cancellation", "two replies", "wrong reply",
        "came twice", "has delivered its signal", "read twice", "contradicts", "has not reached"})
    CHECK_THAT(book.broken, Catch::Matchers::ContainsSubstring(promise));
}

TEST_CASE("the ledger of sagas finds lost notes and held locks", "[sagas]") {
  dice random{1};
  const program code{random};
  ledger book{code};
  const sent_notes notes{
      boost::json::parse(R"({"steps": [{"kind": "send", "input": {"body": {"period": 0}}}]})")};
  notes.check_diary(book, {0, 1}, {});
  notes.check_locks(book, {0, 1});
  for (const auto* promise : {"a message of a run is lost", "has ended with a lock"})
    CHECK_THAT(book.broken, Catch::Matchers::ContainsSubstring(promise));
}

}  // namespace saga_model
