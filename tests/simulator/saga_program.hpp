// Workflows as data, their generator, and their interpreter: the part of the model test of sagas that an SDK ports.
#pragma once

#include "bank.capnp.h"
#include "base/random.hpp"
#include "posthorn/slim/workflow.hpp"

#include <string>
#include <vector>

namespace saga_model {

struct dice {
  std::uint64_t state;

  unsigned below(unsigned limit) { return static_cast<unsigned>(posthorn::next_random(state) % limit); }
  bool one_in(unsigned count) { return below(count) == 0; }
};

// `slow_call` goes to a worker. `buggy_call` registers its compensation after the call, and then throws until a fix is deployed.
enum class op : std::uint8_t { call, slow_call, sleep, signal, child, sequence, any, race, all, buggy_call };

struct statement {
  op what = op::sequence;
  unsigned milliseconds = 0;  // the length of a sleep, or a timeout; 0: none
  bool is_optional = false;   // its failure is caught
  std::vector<unsigned> parts{};
  unsigned end = 0;  // the statements inside of it have the ids from its own up to this one
};

// The id of a statement is its index. Statement 0 is the body of the run "saga/0", and a child's run is named after its body.
struct program {
  explicit program(dice& random) : compensates{!random.one_in(4)} { add(random, op::sequence, 0); }

  const bool compensates;  // each call and each child, or none
  std::vector<statement> statements;

private:
  unsigned add(dice& random, op what, unsigned depth) {
    const auto id = static_cast<unsigned>(statements.size());
    const bool has_time = what == op::sleep || what == op::signal || random.one_in(4);
    statement made{what, has_time ? 1 + random.below(4000) : 0, depth != 0 && random.one_in(4)};
    statements.emplace_back();
    if (depth == 0 && random.one_in(6)) made.parts.push_back(add(random, op::buggy_call, 1));
    const auto count = what == op::child                           ? 1
                       : what > op::child && what < op::buggy_call ? 2 + random.below(2)
                                                                   : 0;
    for (unsigned n = 0; n < count; ++n) {
      const auto next = random.one_in(3) ? op::call : static_cast<op>(random.below(depth < 3 ? 9 : 4));
      made.parts.push_back(add(random, next, depth + 1));
    }
    made.end = static_cast<unsigned>(statements.size());
    statements[id] = made;
    return id;
  }
};

// The message of calls, compensations and children. A *round* is one pass of the outermost run from its beginning.
using order = bank::Remind;
inline auto order_for(unsigned id, unsigned round, bool is_undo = false) {
  return [=](order::Builder out) { out.setAfter(id), out.setPeriod(round), out.setAmount(is_undo ? 1 : 0); };
}

// The workflow reports these facts to the test. A replay reports them again.
class observer {
public:
  virtual ~observer() = default;
  virtual unsigned next_round() = 0;
  virtual void on_success(unsigned id, unsigned round, order::Reader result) = 0;

  bool has_bug = true;
};

struct interpreter {
  const program& code;
  observer& test;

  posthorn::flow<order> operator()(posthorn::workflow& w, order::Reader input) const {
    const auto round =
        w.run("round", [&] { return input.getAfter() == 0 ? test.next_round() : input.getPeriod(); });
    co_await guarded(w, input.getAfter(), round);
    co_return order_for(input.getAfter(), round);
  }

  posthorn::flow<> guarded(posthorn::workflow& w, unsigned id, unsigned round) const {
    try {
      co_await run(w, id, round);
    } catch (const posthorn::workflow_failure&) {
      if (!code.statements[id].is_optional) throw;
    }
  }

  posthorn::flow<> run(posthorn::workflow& w, unsigned id, unsigned round) const {
    const auto& own = code.statements[id];
    const std::chrono::milliseconds time{own.milliseconds};
    std::vector<posthorn::flow<>> parts;
    for (const auto part : own.parts) parts.push_back(guarded(w, part, round));
    switch (own.what) {
      case op::sleep: co_await w.sleep(time); break;
      case op::signal:
        if (const auto got = co_await w.signal<bank::Ask>().within(time); !got) throw w.fail(got.reason());
        break;
      case op::any: co_await w.any(parts); break;
      case op::race: co_await w.race(parts); break;
      case op::all: co_await w.all(parts); break;
      case op::sequence:
        for (const auto& part : parts) co_await part;
        break;
      default: co_await act(w, id, round);
    }
  }

  posthorn::flow<> act(posthorn::workflow& w, unsigned id, unsigned round) const {
    const auto& own = code.statements[id];
    const auto undo = [&] {
      if (code.compensates) w.on_failure<order>("act", order_for(id, round, true));
    };
    if (own.what != op::buggy_call) undo();
    auto step = own.what == op::child
                    ? w.child<order, order>("saga/" + std::to_string(id + 1), order_for(id + 1, round))
                    : w.call<order, order>(own.what == op::slow_call ? "slow" : "act", order_for(id, round));
    if (own.milliseconds != 0 && own.what != op::buggy_call)
      step = step.within(std::chrono::milliseconds{own.milliseconds});
    const auto result = co_await step;
    test.on_success(id, round, *result);
    if (own.what != op::buggy_call) co_return;
    undo();
    if (test.has_bug) throw std::logic_error{"a bug"};
  }
};

}  // namespace saga_model
