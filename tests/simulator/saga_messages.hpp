// Checks the signals and updates of the outermost run in the model test of sagas. Each has a number of its own.
#pragma once

#include "tests/simulator/saga_ledger.hpp"

#include <boost/json/value.hpp>

#include <algorithm>

namespace saga_model {

class message_ledger {
public:
  explicit message_ledger(ledger& effects) : effects_{effects} {}

  unsigned next_number() { return ++last_number_; }
  void on_signal(unsigned number, bool is_accepted) { (is_accepted ? owed_ : refused_).insert(number); }
  // A compensated run starts again, and gets its signals again. Any other retry may erase a signal step.
  void before_retry(const boost::json::value& run) {
    const auto is_compensation = [](const auto& step) { return step.at("kind") == "compensate"; };
    if (std::ranges::none_of(run.at("steps").as_array(), is_compensation)) before_erasure(run);
  }
  // The run has handled the signals that it has read. It still owes the others.
  void before_erasure(const boost::json::value& run) {
    for (const auto number : numbers_read(run, "signal")) settled_.insert(number);
    // Nothing is known of the steps beyond the first page.
    if (run.at("next").is_null()) return;
    for (unsigned number = 1; number <= last_number_; ++number) settled_.insert(number);
  }
  void on_dead_letter(const boost::json::value& body) { settled_.insert(amount_in(body)); }

  // `reply` is the number in the answer, or an error.
  void on_reply(unsigned number, const std::string& reply) {
    if (replies_.emplace(number, reply).first->second != reply) report("an update got two replies", number);
    if (reply != answer_to(number) && !reply.starts_with("the run has ended"))
      report("an update got the wrong reply " + reply, number);
  }

  void check_signals(const boost::json::value& run) {
    auto kept = numbers_read(run, "signal");
    for (const auto& signal : run.at("unread_signals").as_array()) kept.insert(number_in(signal));
    for (const auto number : owed_) {
      if (!kept.contains(number) && !settled_.contains(number)) report("a signal is lost", number);
    }
    for (const auto number : kept) {
      if (kept.count(number) > 1) report("a signal came twice", number);
      if (refused_.contains(number)) report("a refused start has delivered its signal", number);
    }
  }

  void check_signals_after_erasure() {
    for (const auto number : owed_) {
      if (!settled_.contains(number)) report("a signal is lost with its run", number);
    }
  }

  // The history is whole unless the run was retried, reset or replaced.
  void check_updates(const boost::json::value& run, bool is_whole) {
    const auto taken = numbers_read(run, "update");
    std::ptrdiff_t answered = 0;
    for (const auto& [number, reply] : replies_) {
      const bool is_read = reply == answer_to(number) || reply.ends_with("answered the update");
      answered += reply == answer_to(number) ? 1 : 0;
      if (taken.count(number) > 1) report("an update was read twice", number);
      if (is_whole && is_read != taken.contains(number)) report("a reply contradicts the history", number);
    }
    const auto is_answer = [](const auto& step) { return step.at("kind") == "answer"; };
    if (is_whole && answered != std::ranges::count_if(run.at("steps").as_array(), is_answer))
      report("an answer has not reached its caller", 0);
  }

  void report(const std::string& promise, unsigned number) {
    effects_.broken += promise + " (message " + std::to_string(number) + ")\n";
  }

private:
  static std::string answer_to(unsigned number) {
    return is_declined(number) ? "declined" : std::to_string(number);
  }
  static unsigned number_in(const boost::json::value& shown) { return amount_in(shown.at("body")); }
  static unsigned amount_in(const boost::json::value& body) {
    const auto& field = body.at("amount");
    return field.is_string() ? static_cast<unsigned>(std::stoul(field.get_string().c_str()))
                             : field.to_number<unsigned>();
  }
  static std::multiset<unsigned> numbers_read(const boost::json::value& run, const char* kind) {
    std::multiset<unsigned> numbers;
    for (const auto& step : run.at("steps").as_array()) {
      if (step.at("kind") == kind && step.at("state") == "done") numbers.insert(number_in(step.at("result")));
    }
    return numbers;
  }

  ledger& effects_;
  unsigned last_number_ = 0;
  std::set<unsigned> owed_, refused_;
  std::set<unsigned> settled_;  // These are dead letters, or were read in a history that is erased.
  std::map<unsigned, std::string> replies_;
};

}  // namespace saga_model
