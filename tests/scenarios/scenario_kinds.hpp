// The actor `box` and the workflow `flow`, which interpret the scripts of tests/scenarios/README.md.
#pragma once

#include "bank.capnp.h"
#include "base/json_text.hpp"
#include "posthorn/slim/actor_map.hpp"
#include "posthorn/slim/durable.hpp"
#include "posthorn/slim/workflow_kind.hpp"

namespace scenarios {

using json = boost::json::value;
using bank::Line, bank::Notes, bank::Script;

struct deployment {
  bool is_fixed = false;
  int count = 0;
};

inline std::string text_at(const json& list, std::size_t index) {
  return std::string{list.at(index).as_string()};
}
inline std::chrono::milliseconds time_at(const json& list, std::size_t index, std::int64_t otherwise = 0) {
  return std::chrono::milliseconds{index < list.as_array().size() ? list.at(index).as_int64() : otherwise};
}
inline std::string joined(const std::string& first, const std::string& second) {
  return first + (first.empty() || second.empty() ? "" : " ") + second;
}
inline json operations_of(Script::Reader script) {
  return posthorn::json_value(script.getJson().cStr()).value();
}
inline auto script_of(const json& operations) {
  return [text = posthorn::json_text(operations)](Script::Builder out) { out.setJson(text); };
}
inline auto line_of(const std::string& text) {
  return [text](Line::Builder out) { out.setText(text); };
}

inline void add_note(posthorn::turn<Notes>& turn, const std::string& text) {
  turn.state().setText(joined(turn.state().getText().cStr(), text));
}

inline void apply_to_map(posthorn::turn<Notes>& turn, const std::string& verb, const json& op) {
  auto map = turn.map<Line>("items");
  if (verb == "put") return map.put(text_at(op, 1), line_of(text_at(op, 2)));
  if (verb == "erase") return map.erase(text_at(op, 1));
  if (verb == "clear") return map.clear();
  if (verb == "get") {
    const auto found = map.get(text_at(op, 1));
    return add_note(turn, found ? found->get().getText().cStr() : "none");
  }
  if (verb != "page") throw std::logic_error{"unknown operation " + verb};
  for (const auto& entry : map.page(op.at(1).to_number<std::size_t>(), text_at(op, 2)))
    add_note(turn, entry.key + '=' + entry.value->get().getText().cStr());
}

inline void apply_effect(posthorn::turn<Notes>& turn, const std::string& verb, const json& op) {
  const std::string caller = turn.state().getCaller().cStr();
  if (verb == "note") return add_note(turn, text_at(op, 1));
  if (verb == "reply") return turn.reply<Line>(line_of(turn.state().getText().cStr()));
  if (verb == "send") return turn.send<Script>(text_at(op, 1), script_of(op.at(2)));
  if (verb == "ask")
    return (void)turn.ask<Script, Line>(text_at(op, 1), time_at(op, 3), script_of(op.at(2)), line_of("late"));
  if (verb == "publish") return turn.publish_json<Line>("amq.topic", text_at(op, 1), line_of(""));
  if (verb == "remind")
    return turn.remind<Script>(text_at(op, 1), time_at(op, 3), script_of(op.at(2)), time_at(op, 4));
  if (verb == "timer") return turn.after<Script>(text_at(op, 1), time_at(op, 3), script_of(op.at(2)));
  if (verb == "cancelReminder") return turn.cancel_reminder(text_at(op, 1));
  if (verb == "cancelTimer") return turn.cancel_timer(text_at(op, 1));
  if (verb == "defer") return turn.state().setCaller(turn.defer());
  if (verb == "answer") return turn.reply<Line>(caller, line_of(text_at(op, 1)));
  if (verb == "refuse") return turn.reply_error(caller, text_at(op, 1));
  if (verb == "unstash") return turn.unstash_all();
  if (verb == "forget") return turn.forget();
  apply_to_map(turn, verb, op);
}

inline void run_script(posthorn::turn<Notes>& turn, const json& script, const deployment& code) {
  for (const auto& op : script.as_array()) {
    const auto verb = text_at(op, 0);
    if (verb == "reject") return turn.reject(text_at(op, 1));
    if (verb == "stashIfEmpty") {
      if (turn.state().getText().size() == 0) return turn.stash();
    } else if (verb == "bug") {
      if (!code.is_fixed) throw std::runtime_error{"a bug"};
    } else if (verb == "failTimes") {
      if (turn.attempts() < op.at(1).as_int64()) throw std::runtime_error{"not yet"};
    } else {
      apply_effect(turn, verb, op);
    }
  }
}

inline auto box_kind(const deployment& code) {
  return posthorn::durable<Notes>("box")
      .on<Script>(
          [&code](auto& turn, Script::Reader script) { run_script(turn, operations_of(script), code); })
      .on<Line>([](auto& turn, Line::Reader reply) { add_note(turn, reply.getText()); })
      .query<bank::Ask, Line>([](auto view, auto, auto out) {
        std::string text = view.state().getText().cStr();
        for (const auto& entry : view.template map<Line>("items").page(10)) text = joined(text, entry.key);
        out.setText(text);
      })
      .index("text", [](Notes::Reader state) { return state.getText(); })
      .delivery_limit(2);
}

// Each step is made in a statement of its own: docs/workflows.md, "Compilers".
struct flow_code {
  deployment& code;

  posthorn::flow<Line> operator()(posthorn::workflow& w, Script::Reader input) const {
    const auto script = operations_of(input);
    std::string result;
    for (const auto& op : script.as_array()) {
      if (op.at(0) == "continue") co_return w.continue_as_new<Script>(script_of(op.at(1)));
      const auto text = co_await run(w, op);
      result = joined(result, text);
    }
    co_return line_of(result);
  }

  posthorn::flow<std::string> run(posthorn::workflow& w, const json& op) const {
    const auto verb = text_at(op, 0);
    if (verb == "call" || verb == "child" || verb == "signal") return wait_for_line(start(w, verb, op));
    if (verb == "any" || verb == "all") return run_both(w, op);
    if (verb == "changed") return run(w, op.at(code.is_fixed ? 2 : 1));
    if (verb == "try") return catch_failure(w, op.at(1));
    return run_plain(w, op);
  }

  static posthorn::step<Line> start(posthorn::workflow& w, const std::string& verb, const json& op) {
    constexpr std::int64_t day = 86'400'000;
    if (verb == "signal") return w.signal<Line>().within(time_at(op, 1, day));
    if (verb == "child") return w.child<Script, Line>(text_at(op, 1), script_of(op.at(2)));
    return w.ask<Script, Line>(text_at(op, 1), time_at(op, 3, day), script_of(op.at(2)));
  }

  static posthorn::flow<std::string> wait_for_line(posthorn::step<Line> step) {
    const auto got = co_await step;
    co_return std::string{got.timed_out() ? "late" : got->getText().cStr()};
  }

  posthorn::flow<std::string> run_both(posthorn::workflow& w, const json& op) const {
    const auto first = run(w, op.at(1)), second = run(w, op.at(2));
    if (op.at(0) == "any") {
      const auto index = co_await w.any(first, second);
      co_return (index == 0 ? first : second).result();
    }
    co_await w.all(first, second);
    co_return joined(first.result(), second.result());
  }

  posthorn::flow<std::string> catch_failure(posthorn::workflow& w, const json& op) const {
    try {
      co_return co_await run(w, op);
    } catch (const posthorn::workflow_failure&) {
      co_return std::string{"caught"};
    }
  }

  posthorn::flow<std::string> run_plain(posthorn::workflow& w, const json& op) const {
    const auto verb = text_at(op, 0);
    if (verb == "count") co_return std::to_string(w.run("count", [this] { return ++code.count; }));
    if (verb == "version") co_return std::to_string(w.version("change", 1));
    if (verb == "text") co_return text_at(op, 1);
    if (verb == "fail") throw w.fail(text_at(op, 1));
    if (verb == "sleep") {
      co_await w.sleep(time_at(op, 1));
      co_return std::string{"slept"};
    }
    if (verb == "send") {
      w.send<Script>(text_at(op, 1), script_of(op.at(2)));
    } else if (verb == "publish") {
      w.publish<Line>("amq.topic", text_at(op, 1));
    } else if (verb == "onFailure") {
      w.on_failure<Script>(text_at(op, 1), script_of(op.at(2)));
    } else if (verb != "bug" || !code.is_fixed) {
      throw std::logic_error{verb};
    }
    co_return std::string{};
  }
};

}  // namespace scenarios
