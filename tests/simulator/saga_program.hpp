// Workflows as data, their generator, and their interpreter: the part of the model test of sagas that an SDK ports.
#pragma once

#include "bank.capnp.h"
#include "base/random.hpp"
#include "posthorn/workflow.hpp"

#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace saga_model {

struct dice {
  std::uint64_t state;

  unsigned below(unsigned limit) { return static_cast<unsigned>(posthorn::next_random(state) % limit); }
  bool one_in(unsigned count) { return below(count) == 0; }
};

// `slow_call` goes to a worker. `buggy_call` registers its compensation after the call, and then throws until a fix is deployed.
enum class op : std::uint8_t {
  call,
  slow_call,
  sleep,
  signal,
  update,
  child,
  sequence,
  any,
  race,
  all,
  buggy_call
};

struct statement {
  op what = op::sequence;
  unsigned milliseconds = 0;  // the length of a sleep, or a timeout; 0: none
  bool is_optional = false;   // its failure is caught
  std::vector<unsigned> parts{};
  unsigned end = 0;  // the statements inside of it have the ids from its own up to this one
  unsigned attempts = 0, attempt_timeout = 0;  // the options of a call; 0: the activity's
  bool cleans_up = false;                      // It is the body of a run that has clean-up code.
  bool has_undo_option = false;                // A call has an `undo`, instead of `w.on_failure` before it.
  bool reconciles = false;                     // That `undo` runs only if the run fails or is cancelled.
  bool has_lock = false;                       // It takes a lock, which a destructor releases.
  bool is_lock_new = false;                    // The first deploy adds its lock, behind a version guard.
};

// The id of a statement is its index. Statement 0 is the body of the run "saga/0", and a child's run is named after its body.
struct program {
  explicit program(dice& random)
      : compensates{!random.one_in(4)}, is_replaced{random.one_in(4)}, has_handler{random.one_in(4)} {
    add(random, op::sequence, 0);
    statements[0].cleans_up = random.one_in(2);
    if (random.one_in(2)) add_locks(random, 0);
    // The bug would pass through the destructor.
    if (statements[1].what == op::buggy_call) statements[0].has_lock = false;
  }

  // Returns whether this statement is undone as soon as the code cannot get its success.
  [[nodiscard]] bool is_undone_at_once(unsigned id) const {
    return statements[id].has_undo_option && !statements[id].reconciles;
  }

  [[nodiscard]] std::string in_words() const {
    static constexpr const char* names[] = {"call",     "slow_call", "sleep", "signal", "update",    "child",
                                            "sequence", "any",       "race",  "all",    "buggy_call"};
    const auto flag = [](bool is_set, const char* name) {
      return is_set ? std::string{" "} + name : std::string{};
    };
    auto out = "program" + flag(compensates, "compensates") + flag(is_replaced, "is_replaced") +
               flag(has_handler, "has_handler") + '\n';
    for (std::size_t id = 0; id < statements.size(); ++id) {
      const auto& one = statements[id];
      out += std::to_string(id) + ": " + names[static_cast<std::size_t>(one.what)] +
             " end=" + std::to_string(one.end) + " ms=" + std::to_string(one.milliseconds) +
             " attempts=" + std::to_string(one.attempts) +
             " attempt_timeout=" + std::to_string(one.attempt_timeout) +
             flag(one.is_optional, "is_optional") + flag(one.cleans_up, "cleans_up") +
             flag(one.has_undo_option, "has_undo_option") + flag(one.reconciles, "reconciles") +
             flag(one.has_lock, "has_lock") + flag(one.is_lock_new, "is_lock_new") + '\n';
    }
    return out;
  }

  const bool compensates;  // each call and each child, or none
  const bool is_replaced;  // Starts with the policy `new` replace the run and its children.
  const bool has_handler;  // A handler takes the signals of the outermost run.
  std::vector<statement> statements;

private:
  // A branch beside others gets none, because its run may end without it.
  void add_locks(dice& random, unsigned id) {
    auto& own = statements[id];
    own.has_lock = own.what != op::buggy_call && random.one_in(2);
    own.is_lock_new = own.has_lock && random.one_in(4);
    // A child that releases a lock at its cancellation has cleaned up, so its retry needs a new round.
    if (own.what != op::sequence && !(own.what == op::child && compensates)) return;
    for (const auto part : own.parts) add_locks(random, part);
  }

  unsigned add(dice& random, op what, unsigned depth) {
    if (has_handler && what == op::signal) what = op::sleep;
    const auto id = static_cast<unsigned>(statements.size());
    const bool has_time = what == op::sleep || what == op::signal || what == op::update || random.one_in(4);
    statement made{what, has_time ? 1 + random.below(4000) : 0, depth != 0 && random.one_in(4)};
    if (random.one_in(3)) made.attempts = random.one_in(2) ? 2 : 6;
    if (what == op::slow_call && random.one_in(4)) made.attempt_timeout = 2000 + random.below(2000);
    // A late reply of the worker would repeat an `undo` with a new key, which the ledger takes for a double effect.
    made.has_undo_option = compensates && what == op::call && !random.one_in(4);
    made.reconciles = made.has_undo_option && random.one_in(5);
    statements.emplace_back();
    if (depth == 0 && random.one_in(6)) made.parts.push_back(add(random, op::buggy_call, 1));
    const auto count = what == op::child                           ? 1
                       : what > op::child && what < op::buggy_call ? 2 + random.below(2)
                                                                   : 0;
    for (unsigned n = 0; n < count; ++n) {
      const auto next = random.one_in(3) ? op::call : static_cast<op>(random.below(depth < 3 ? 10 : 5));
      made.parts.push_back(add(random, next, depth + 1));
    }
    // A child that has cleaned up is retried from its beginning, which needs a new round.
    if (what == op::child) statements[id + 1].cleans_up = compensates && random.one_in(2);
    made.end = static_cast<unsigned>(statements.size());
    statements[id] = made;
    return id;
  }
};

// The message of calls, compensations and children. A *round* is one pass of the outermost run from its beginning.
using order = bank::Remind;
enum class purpose : std::uint8_t { step, undo, cleanup };
inline auto order_for(unsigned id, unsigned round, purpose why = purpose::step) {
  return [=](order::Builder out) {
    out.setAfter(id), out.setPeriod(round), out.setAmount(static_cast<int>(why));
  };
}

// The signal and the update carry a number, which the answer repeats.
using nudge = bank::Deposit;
using inquiry = bank::Balance;
inline auto numbered(unsigned number) {
  return [number](auto out) { out.setAmount(number); };
}
inline bool is_declined(unsigned number) { return number % 3 == 0; }

// Each round of a run tells its own diary of its locks. `after` numbers the notes from 1, and `period` is 1 for a release.
using lock_note = bank::Remind;
inline std::string diary_of(const std::string& body, unsigned round) {
  return "diary/" + body + '-' + std::to_string(round);
}

// The flows of one execution share this state.
struct run_scope {
  unsigned round = 0;
  std::shared_ptr<unsigned> note_count = std::make_shared<unsigned>(0);
};

class held_lock {
public:
  held_lock(posthorn::workflow& w, const run_scope& scope)
      : workflow_{w}, diary_{diary_of(w.id(), scope.round)}, note_count_{scope.note_count} {
    write_note(/*is_release=*/false);
  }
  ~held_lock() { write_note(/*is_release=*/true); }
  held_lock(const held_lock&) = delete;
  held_lock& operator=(const held_lock&) = delete;

private:
  void write_note(bool is_release) {
    const auto number = ++*note_count_;
    workflow_.send<lock_note>(diary_, [&](lock_note::Builder out) {
      out.setAfter(number);
      out.setPeriod(is_release ? 1U : 0U);
    });
  }

  posthorn::workflow& workflow_;
  std::string diary_;
  std::shared_ptr<unsigned> note_count_;
};

// The workflow reports these facts to the test. A replay reports them again.
class observer {
public:
  virtual ~observer() = default;
  virtual unsigned next_round() = 0;
  virtual void on_success(unsigned id, unsigned round, order::Reader result) = 0;
  virtual void on_failure(unsigned id, unsigned round) = 0;

  bool has_bug = true, is_deployed = false;
};

struct interpreter {
  const program& code;
  observer& test;

  posthorn::flow<order> operator()(posthorn::workflow& w, order::Reader input) const {
    const auto round =
        w.run("round", [&] { return input.getAfter() == 0 ? test.next_round() : input.getPeriod(); });
    const run_scope scope{round};
    posthorn::signal_guard handler;
    if (code.has_handler && input.getAfter() == 0) handler = w.on_signal<nudge>([](nudge::Reader) {});
    const auto body = code.statements[input.getAfter()].cleans_up ? with_cleanup(w, input.getAfter(), scope)
                                                                  : guarded(w, input.getAfter(), scope);
    co_await body;
    co_return order_for(input.getAfter(), round);
  }

  posthorn::flow<> with_cleanup(posthorn::workflow& w, unsigned id, run_scope scope) const {
    const auto guard = w.on_cancel([&](std::string) -> posthorn::flow<> {
      const auto step = w.call<order, order>("act", order_for(id, scope.round, purpose::cleanup));
      if (const auto done = co_await step; !done) throw w.fail(done.reason());
      co_await w.sleep(std::chrono::seconds{1});
    });
    co_await guarded(w, id, scope);
  }

  static posthorn::flow<> serve_update(posthorn::workflow& w, std::chrono::milliseconds time) {
    auto asked = co_await w.update<inquiry, inquiry>().within(time);
    if (!asked) co_return;
    if (time.count() % 2 == 0) co_await w.sleep(time);
    const auto number = static_cast<unsigned>(asked->getAmount());
    is_declined(number) ? asked.refuse("declined") : asked.reply(numbered(number));
  }

  bool takes_lock(posthorn::workflow& w, unsigned id) const {
    if (!code.statements[id].is_lock_new) return code.statements[id].has_lock;
    return code.statements[id].has_lock && test.is_deployed &&
           w.version("lock " + std::to_string(id), 1) >= 1;
  }

  posthorn::flow<> guarded(posthorn::workflow& w, unsigned id, run_scope scope) const {
    std::optional<held_lock> lock;
    if (takes_lock(w, id)) lock.emplace(w, scope);
    try {
      co_await run(w, id, scope);
    } catch (const posthorn::workflow_failure&) {
      if (!code.statements[id].is_optional) throw;
    }
  }

  // A loser handles its own failure, because a failure that no code reads stops the run.
  posthorn::flow<> race(posthorn::workflow& w, unsigned id, run_scope scope) const {
    std::vector<posthorn::flow<std::exception_ptr>> parts;
    for (const auto part : code.statements[id].parts) parts.push_back(failure_of(w, part, scope));
    const auto first = co_await w.race(parts);
    if (const auto failure = parts[first].result()) std::rethrow_exception(failure);
  }

  posthorn::flow<std::exception_ptr> failure_of(posthorn::workflow& w, unsigned id, run_scope scope) const {
    try {
      co_await guarded(w, id, scope);
    } catch (const posthorn::workflow_failure&) {
      co_return std::current_exception();
    }
    co_return std::exception_ptr{};
  }

  posthorn::flow<> run(posthorn::workflow& w, unsigned id, run_scope scope) const {
    const auto& own = code.statements[id];
    const std::chrono::milliseconds time{own.milliseconds};
    std::vector<posthorn::flow<>> parts;
    if (own.what != op::child && own.what != op::race) {
      for (const auto part : own.parts) parts.push_back(guarded(w, part, scope));
    }
    switch (own.what) {
      case op::sleep: co_await w.sleep(time); break;
      case op::signal:
        if (const auto got = co_await w.signal<nudge>().within(time); !got) throw w.fail(got.reason());
        break;
      case op::update: co_await serve_update(w, time); break;
      case op::any: co_await w.any(parts); break;
      case op::race: co_await race(w, id, scope); break;
      case op::all: co_await w.all(parts); break;
      case op::sequence:
        for (const auto& part : parts) co_await part;
        break;
      default: co_await act(w, id, scope.round);
    }
  }

  posthorn::flow<> act(posthorn::workflow& w, unsigned id, unsigned round) const {
    const auto& own = code.statements[id];
    const auto undo = [&] {
      if (code.compensates) w.on_failure<order>("act", order_for(id, round, purpose::undo));
    };
    if (own.what != op::buggy_call && !own.has_undo_option) undo();
    auto step = own.what == op::child
                    ? w.child<order, order>("saga/" + std::to_string(id + 1), order_for(id + 1, round))
                    : w.call<order, order>(own.what == op::slow_call ? "slow" : "act", order_for(id, round));
    if (own.milliseconds != 0 && own.what != op::buggy_call)
      step = step.within(std::chrono::milliseconds{own.milliseconds});
    if (own.what == op::child && code.is_replaced) step = step.reuse(posthorn::id_reuse::start_new);
    if (own.what != op::child && own.attempts != 0)
      step = step.retry({own.attempts, std::chrono::milliseconds{100}});
    if (own.attempt_timeout != 0) step = step.timeout(std::chrono::milliseconds{own.attempt_timeout});
    if (own.has_undo_option) step = step.undo_by<order>("act", order_for(id, round, purpose::undo));
    if (own.reconciles) step = step.reconciles();
    const auto result = co_await step;
    if (!result) test.on_failure(id, round);
    test.on_success(id, round, *result);
    if (own.what != op::buggy_call) co_return;
    undo();
    if (test.has_bug) throw std::logic_error{"a bug"};
  }
};

}  // namespace saga_model
