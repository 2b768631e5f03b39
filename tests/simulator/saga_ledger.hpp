// The outside system in the model test of sagas. It deduplicates by key, as a payment provider does, and checks the
// promises of docs/services/workflows.md.
#pragma once

#include "tests/simulator/saga_program.hpp"

#include <map>
#include <set>
#include <string>

namespace saga_model {

struct request {
  unsigned id = 0, round = 0;
  bool is_undo = false;

  friend auto operator<=>(const request&, const request&) = default;
};

class ledger final : public observer {
public:
  explicit ledger(const program& code) : code_{code} {}

  unsigned next_round() override { return ++last_round_; }
  void on_success(unsigned id, unsigned round, order::Reader result) override {
    auto& own = calls_[{id, round}];
    own.has_succeeded = true;
    if (result.getPeriod() != round) report("a step got the result of an undone round", {id, round});
    if (code_.statements[id].what != op::child && own.effects == 0)
      report("a step succeeded without an effect", {id, round});
  }

  void on_failure(unsigned id, unsigned round) override {
    auto& own = calls_[{id, round}];
    if (code_.is_undone_at_once(id) && own.stands && !own.has_failed && !own.is_compensated &&
        !own.is_unknown)
      report("the code has seen a failure before its undo", {id, round});
    own.has_failed = true;
  }

  void on_attempt(const std::string& key, const request& what) {
    if (owners_.emplace(key, what).first->second != what) report("a key is shared", what);
    if (!what.is_undo && calls_[what].is_compensated) calls_[what].has_late_attempt = true;
    if (calls_[what].is_cleaned) calls_[what].overlaps_cleanup = true;
    if (what.is_undo) each_inside(what, [](call& one) { one.is_compensated = true; });
  }
  // Returns false if the request is refused. The first decision about a key stays.
  bool decide(const std::string& key, const request& what, bool accepts) {
    const auto [decision, is_new] = decisions_.emplace(key, accepts);
    if (!is_new || !accepts) return decision->second;
    if (calls_[what].is_cleaned) calls_[what].overlaps_cleanup = true;
    if (++calls_[what].effects > calls_[what].effects_max) report("an effect happened twice", what);
    calls_[what].stands = !what.is_undo;
    if (what.is_undo) each_inside(what, [](call& one) { one.stands = false; });
    return true;
  }

  void on_cleanup(const request& body) {
    cleaned_.insert(body);
    each_inside(body, [](call& one) { one.is_cleaned = true; });
    for (auto id = body.id; id < code_.statements[body.id].end; id = next_in_run(id)) {
      const auto& one = calls_[{id, body.round}];
      const bool may_be_undone = code_.is_undone_at_once(id) && !one.has_succeeded;
      if (one.is_compensated && !one.is_unknown && !may_be_undone)
        report("a compensation came before the clean-up", body);
    }
  }
  void check_cleanup(const request& body, bool is_expected) {
    if (cleaned_.contains(body) != is_expected && !calls_[body].is_unknown)
      report(
          is_expected ? "a cancelled run has not cleaned up" : "a run has cleaned up without a cancellation",
          body);
  }

  // The plan of a reset says that this call or child is repeated with new keys. The run forgets its first effects.
  void on_repeat(const request& what) {
    for (auto id = what.id; id < code_.statements[what.id].end; ++id) {
      on_unknown({id, what.round});
      for (const bool is_undo : {false, true}) ++calls_[{id, what.round, is_undo}].effects_max;
    }
  }
  // A new run owes nothing for the one that it replaces.
  void on_replacement() {
    each_inside({0, last_round_}, [](call& one) { one.is_unknown = true; });
  }
  unsigned effects_of(const request& what) { return calls_[what].effects; }

  // A run has named this call as of unknown outcome.
  void on_unknown(const request& what) { calls_[what].is_unknown = true; }

  // The run with this body has failed or was cancelled in this round, and names these compensations as failed.
  void check_undone(const request& body, const std::set<unsigned>& named) {
    for (auto id = body.id; code_.compensates && id < code_.statements[body.id].end;) {
      const auto& one = calls_[{id, body.round}];
      const bool has_undo = code_.statements[id].what != op::buggy_call || one.has_succeeded;
      if (one.stands && has_undo && !one.is_unknown && !named.contains(id))
        report("an effect is neither undone nor named", {id, body.round});
      id = named.contains(id) ? code_.statements[id].end : id + 1;
    }
  }
  // The run with this body has completed in this round, and has received or named these statements.
  void check_kept(const request& body, const std::set<unsigned>& kept) {
    for (auto id = body.id; id < code_.statements[body.id].end; id = next_in_run(id)) {
      const auto& one = calls_[{id, body.round}];
      if (one.stands && code_.is_undone_at_once(id) && !one.is_unknown && !kept.contains(id))
        report("an effect is neither kept nor undone", {id, body.round});
    }
  }
  void check_attempts() {
    for (const auto& [what, one] : calls_) {
      if (one.overlaps_cleanup && !one.is_unknown) report("a step went on during the clean-up", what);
      if (one.has_late_attempt && !one.is_unknown) report("an attempt started after its compensation", what);
    }
  }

  void report(const std::string& promise, const request& what) {
    broken +=
        promise + " (statement " + std::to_string(what.id) + ", round " + std::to_string(what.round) + ")\n";
  }

  std::string broken;

private:
  struct call {
    unsigned effects = 0, effects_max = 1;
    bool is_cleaned = false, overlaps_cleanup = false, has_failed = false;
    bool stands = false, has_succeeded = false, is_compensated = false, has_late_attempt = false,
         is_unknown = false;
  };

  // Skips the statements of a child.
  [[nodiscard]] unsigned next_in_run(unsigned id) const {
    return code_.statements[id].what == op::child ? code_.statements[id].end : id + 1;
  }

  // The compensation of a child undoes all of its calls.
  template <class Change>
  void each_inside(const request& undo, const Change& change) {
    for (auto id = undo.id; id < code_.statements[undo.id].end; ++id) change(calls_[{id, undo.round}]);
  }

  const program& code_;
  unsigned last_round_ = 0;
  std::map<std::string, request> owners_;
  std::map<std::string, bool> decisions_;
  std::map<request, call> calls_;
  std::set<request> cleaned_;
};

}  // namespace saga_model
