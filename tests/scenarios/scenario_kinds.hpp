// The actor `box` and the workflow `flow`, which interpret the scripts of tests/scenarios/README.md.
#pragma once

#include "bank.capnp.h"
#include "base/json_text.hpp"
#include "posthorn/actor_map.hpp"
#include "posthorn/durable.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <cctype>
#include <set>

namespace scenarios {

using json = boost::json::value;
using bank::Line, bank::Notes, bank::Script;

struct deployment {
  bool is_fixed = false;
  int count = 0;
  std::string outside;
  std::set<std::string> keys;
  boost::json::array hooks;
};

inline std::string text_at(const json& list, std::size_t index) {
  return std::string{list.at(index).as_string()};
}
inline std::chrono::milliseconds time_at(const json& list, std::size_t index, std::int64_t otherwise = 0) {
  return std::chrono::milliseconds{index < list.as_array().size() ? list.at(index).as_int64() : otherwise};
}
inline std::uint32_t option_of(const json& options, const char* name, std::uint32_t otherwise = 0) {
  const auto* const found = options.as_object().if_contains(name);
  return found != nullptr ? found->to_number<std::uint32_t>() : otherwise;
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

// The code is at this index, and the data after it.
inline std::optional<posthorn::error_info> info_at(const json& list, std::size_t index) {
  if (list.as_array().size() <= index) return std::nullopt;
  return posthorn::error_info{text_at(list, index), posthorn::json_text(list.at(index + 1))};
}
inline std::string shown_error(std::string_view reason) {
  const auto [text, info] = posthorn::read_reason(reason);
  if (!info) return text;
  return info->code + ' ' + posthorn::json_text(posthorn::json_value(info->data).value()) + ": " + text;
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
  if (verb == "send" && op.as_array().size() > 3)
    return turn.send_after<Script>(text_at(op, 1), time_at(op, 3), script_of(op.at(2)));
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
  if (verb == "killWorker") return simulated_worker::kill_worker();
  apply_to_map(turn, verb, op);
}

inline void run_script(posthorn::turn<Notes>& turn, const json& script, const deployment& code) {
  for (const auto& op : script.as_array()) {
    const auto verb = text_at(op, 0);
    if (verb == "reject") return turn.reject(text_at(op, 1), info_at(op, 2));
    if (verb == "stashIfEmpty") {
      if (turn.state().getText().size() == 0) return turn.stash();
    } else if (verb == "bug") {
      if (!code.is_fixed) throw std::runtime_error{"a bug"};
    } else if (verb == "failTimes") {
      if (turn.attempts() >= op.at(1).as_int64()) continue;
      if (op.as_array().size() > 2) throw posthorn::retryable_failure{"not yet"}.after(time_at(op, 2));
      throw std::runtime_error{"not yet"};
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

inline bool has_flag(const json& options, const char* name) { return options.as_object().contains(name); }

using deployment_ptr = std::shared_ptr<deployment>;

inline void note_outside(const deployment_ptr& code, const std::string& text) {
  code->outside = joined(code->outside, text);
}

inline void attempt_step(posthorn::activity_call& call, const deployment_ptr& code, Script::Reader script,
                         Line::Builder out) {
  const auto op = operations_of(script);
  const auto name = text_at(op, 1);
  const auto& plan = op.at(2);
  note_outside(code, name);
  code->keys.insert(call.idempotency_key());
  const auto info =
      has_flag(plan, "code") ? info_at(json{plan.at("code"), plan.at("data")}, 0) : std::nullopt;
  if (call.attempts() < option_of(plan, "failTimes")) {
    if (const std::chrono::milliseconds delay{option_of(plan, "retryAfter")}; delay.count() != 0)
      throw posthorn::retryable_failure{"not yet", info}.after(delay);
    if (info) throw posthorn::retryable_failure{"not yet", info};
    throw std::runtime_error{"not yet"};
  }
  if (has_flag(plan, "rejects")) throw posthorn::permanent_failure{"refused", info};
  const bool is_quick = has_flag(plan, "once") && call.attempts() != 0;
  if (const std::chrono::milliseconds time{option_of(plan, "takes")}; time.count() != 0 && !is_quick) {
    const bool aborts = has_flag(plan, "aborts");
    const bool has_ended = aborts ? simulated_worker::sleep(time) : simulated_worker::sleep_through(time);
    if (has_ended || aborts) note_outside(code, name + (has_ended ? '.' : '!'));
    if (!has_ended) throw std::runtime_error{"aborted"};
  }
  out.setText(name);
}

inline void undo_step(const deployment_ptr& code, const std::string& name,
                      const posthorn::step_result<Line>& result) {
  note_outside(code, '-' + (result ? std::string{result->getText()} : name + '?'));
}

inline posthorn::hook recording_hook(const deployment_ptr& code) {
  return [code](posthorn::hook_info& info) -> posthorn::hook_end {
    const bool is_step = info.type == posthorn::hook_type::step;
    if (!is_step && info.type != posthorn::hook_type::turn) return nullptr;
    const auto seen = (is_step ? "step " + info.actor + ' ' + info.name : "turn " + info.actor) + ' ' +
                      std::to_string(info.attempts);
    return [code, seen](std::string_view failure) {
      code->hooks.emplace_back(seen + (failure.empty() ? "" : " !"));
    };
  };
}

struct collected_signals {
  std::string texts;
  std::int64_t count = 0;
  posthorn::signal_guard guard;
};

struct flow_code {
  deployment_ptr code;
  std::chrono::system_clock::time_point begun_at{};
  collected_signals* heard = nullptr;

  posthorn::flow<Line> operator()(posthorn::workflow& w, Script::Reader input) const {
    const auto script = operations_of(input);
    collected_signals signals;
    const flow_code own{code, w.time(), &signals};
    std::string result;
    for (const auto& op : script.as_array()) {
      if (op.at(0) == "continue") co_return w.continue_as_new<Script>(script_of(op.at(1)));
      const auto text = co_await own.run(w, op);
      result = joined(result, text);
    }
    co_return line_of(result);
  }

  posthorn::flow<std::string> run(posthorn::workflow& w, const json& op) const {
    const auto verb = text_at(op, 0);
    if (verb == "call" || verb == "callWithUndo" || verb == "child" || verb == "signal")
      return wait_for_line(start(w, verb, op));
    if (verb == "any" || verb == "all") return run_both(w, op);
    if (verb == "changed") return run(w, op.at(code->is_fixed ? 2 : 1));
    if (verb == "try") return catch_failure(w, op.at(1));
    if (verb == "catchAll") return catch_all(w, op.at(1));
    if (verb == "step") return wait_for_line(local_step(w, op));
    if (verb == "inOrder") return run_in_order(w, op);
    if (verb == "guard") return run(w, op.at(w.version("change", 1) >= 1 ? 1 : 2));
    if (verb == "update" || verb == "ignoreUpdate") return serve_update(w, op);
    if (verb == "onCancel") return run_with_cleanup(w, op);
    if (verb == "detail") return catch_detail(w, op.at(1));
    if (verb == "condition") return wait_for_signals(w, op);
    if (verb == "awaitDetached")
      return wait_for_line(
          w.detach(w.child<Script, Line>(text_at(op, 1), script_of(op.at(2))).within(time_at(op, 3))).child);
    return run_plain(w, op);
  }

  static posthorn::step<Line> start(posthorn::workflow& w, const std::string& verb, const json& op) {
    constexpr std::int64_t day = 86'400'000;
    if (verb == "signal") return w.signal<Line>().within(time_at(op, 1, day));
    if (verb == "child") {
      auto child = w.child<Script, Line>(text_at(op, 1), script_of(op.at(2)));
      return op.as_array().size() > 3 ? child.reuse(posthorn::parse_id_reuse(text_at(op, 3)).value()) : child;
    }
    if (verb == "callWithUndo") {
      return w.ask<Script, Line>(text_at(op, 1), std::chrono::milliseconds{day}, script_of(op.at(2)))
          .undo_by<Script>(text_at(op, 1), script_of(op.at(3)));
    }
    return w.ask<Script, Line>(text_at(op, 1), time_at(op, 3, day), script_of(op.at(2)));
  }

  posthorn::step<Line> local_step(posthorn::workflow& w, const json& op) const {
    using std::chrono::milliseconds;
    const auto& plan = op.at(2);
    capnp::MallocMessageBuilder script;
    script_of(op)(script.initRoot<Script>());
    auto step = w.step<Line>(text_at(op, 1), attempt_step, code, script.getRoot<Script>());
    if (has_flag(plan, "undo")) step = step.undo(undo_step, code, text_at(op, 1));
    if (const auto attempts = option_of(plan, "attempts"))
      step = step.retry({attempts, milliseconds{option_of(plan, "retryMin", 5)}});
    if (const auto timeout = option_of(plan, "timeout")) step = step.timeout(milliseconds{timeout});
    return step;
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

  posthorn::flow<std::string> catch_detail(posthorn::workflow& w, const json& op) const {
    try {
      co_return co_await run(w, op);
    } catch (const posthorn::workflow_failure& failure) {
      co_return shown_error(failure.what());
    }
  }

  posthorn::flow<std::string> wait_for_signals(posthorn::workflow& w, const json& op) const {
    auto enough = w.condition([this, count = op.at(1).as_int64()] { return heard->count >= count; });
    if (op.as_array().size() > 2) enough = enough.within(time_at(op, 2));
    const bool holds = co_await enough;
    co_return std::string{holds ? "true" : "false"};
  }

  posthorn::flow<std::string> catch_all(posthorn::workflow& w, const json& op) const {
    try {
      co_return co_await run(w, op);
    } catch (...) {
      co_return std::string{"caught"};
    }
  }

  posthorn::flow<std::string> run_in_order(posthorn::workflow& w, const json& op) const {
    std::string result;
    for (std::size_t at = 1; at < op.as_array().size(); ++at) {
      const auto text = co_await run(w, op.at(at));
      result = joined(result, text);
    }
    co_return result;
  }

  posthorn::flow<std::string> serve_update(posthorn::workflow& w, const json& op) const {
    auto asked = co_await w.update<Notes, Line>();
    const std::string text = asked->getText().cStr();
    const auto more = co_await run_in_order(w, op);
    auto capitals = text;
    for (auto& letter : capitals) letter = static_cast<char>(std::toupper(letter));
    if (text == "no") {
      asked.refuse("not that");
    } else if (op.at(0) == "update") {
      asked.reply(line_of(joined(capitals, more)));
    }
    co_return text;
  }

  posthorn::flow<std::string> run_with_cleanup(posthorn::workflow& w, const json& op) const {
    const auto guard = w.on_cancel([&](std::string) -> posthorn::flow<> { co_await run(w, op.at(1)); });
    co_return co_await run(w, op.at(2));
  }

  posthorn::flow<std::string> run_plain(posthorn::workflow& w, const json& op) const {
    const auto verb = text_at(op, 0);
    if (verb == "count") co_return std::to_string(w.run("count", [this] { return ++code->count; }));
    if (verb == "version") co_return std::to_string(w.version("change", 1));
    if (verb == "text") co_return text_at(op, 1);
    if (verb == "fail") throw w.fail(text_at(op, 1), info_at(op, 2));
    if (verb == "heard") co_return heard->texts;
    if (verb == "hours") co_return std::to_string((w.time() - begun_at) / std::chrono::hours{1});
    if (verb == "sleep" || verb == "sleepUntil") {
      const auto step = verb == "sleep" ? w.sleep(time_at(op, 1)) : w.sleep_until(begun_at + time_at(op, 1));
      co_await step;
      co_return std::string{"slept"};
    }
    if (verb == "onSignal") {
      heard->guard = w.on_signal<Line>([&all = *heard](Line::Reader line) {
        all.texts = joined(all.texts, line.getText());
        ++all.count;
      });
    } else if (verb == "offSignal") {
      heard->guard.dismiss();
    } else if (verb == "log") {
      if (!w.is_replaying()) note_outside(code, text_at(op, 1));
    } else if (verb == "detached") {
      w.detach(w.child<Script, Line>(text_at(op, 1), script_of(op.at(2))));
    } else if (verb == "send" && op.as_array().size() > 3) {
      w.send_after<Script>(text_at(op, 1), time_at(op, 3), script_of(op.at(2)));
    } else if (verb == "send") {
      w.send<Script>(text_at(op, 1), script_of(op.at(2)));
    } else if (verb == "publish") {
      w.publish<Line>("amq.topic", text_at(op, 1));
    } else if (verb == "onFailure") {
      w.on_failure<Script>(text_at(op, 1), script_of(op.at(2)));
    } else if (verb != "bug" || !code->is_fixed) {
      throw std::logic_error{verb};
    }
    co_return std::string{};
  }
};

}  // namespace scenarios
