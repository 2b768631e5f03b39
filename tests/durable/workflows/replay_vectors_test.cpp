// Plays the vectors of tests/replay/README.md through an execution.
#include "bank.capnp.h"
#include "base/json_parse.hpp"
#include "posthorn/workflow_kind.hpp"
#include "replay_folder.hpp"

#include <boost/json.hpp>
#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

namespace replay_vectors_test {

namespace json = boost::json;
using bank::Balance, bank::Deposit, bank::Line;
using posthorn::flow, posthorn::workflow;
using posthorn::workflows::execution, posthorn::workflows::history_entry, posthorn::workflows::step_end,
    posthorn::workflows::step_kind, posthorn::workflows::step_wait, posthorn::workflows::value_ptr;
using std::chrono::milliseconds;

json::value parsed(std::string_view text) {
  auto out = posthorn::parse_json(text);
  REQUIRE(!out.failure);
  return std::move(out.value);
}

std::string text_in(const json::value& value) { return std::string{value.as_string()}; }

json::value field_or(const json::value& object, std::string_view name, const json::value& otherwise) {
  const auto* const found = object.as_object().if_contains(name);
  return found != nullptr ? *found : otherwise;
}

std::int64_t number_in(const json::value& object, std::string_view name, std::int64_t otherwise = 0) {
  return field_or(object, name, otherwise).as_int64();
}

auto amount(const json::value& number) {
  return [value = number.as_int64()](Deposit::Builder message) { message.setAmount(value); };
}

template <class Message>
posthorn::step_result<Message> message_in(const value_ptr& value) {
  return posthorn::step_result<Message>{{step_end::done, value}};
}

// --- programs ---

// Every value is a `Deposit`.
struct program_step {
  std::shared_ptr<step_wait> wait;
  std::optional<posthorn::update_step<Deposit, Deposit>> update{};

  [[nodiscard]] const std::shared_ptr<step_wait>& raw() const { return wait; }
  [[nodiscard]] std::int64_t result() const {
    const auto& outcome = wait->outcome();
    if (outcome.end == step_end::failed) throw posthorn::workflow_failure{outcome.reason};
    return outcome.result ? message_in<Deposit>(outcome.result)->getAmount() : 0;
  }
};

struct sender_at_end {
  ~sender_at_end() { w.send<Deposit>(to, amount(number)); }

  workflow& w;
  std::string to;
  const json::value& number;
};

class interpreter {
public:
  interpreter(workflow& w, execution& of) : w_{w}, run_{of} {}

  flow<> run(const json::value* program) {
    for (const auto& operation : program->as_array()) {
      const auto verb = text_in(operation.at(0));
      if (verb == "start" || verb == "await" || verb == "any" || verb == "all" || verb == "if") {
        const auto waiting = wait_for(&operation.as_array());
        co_await waiting;
      } else if (verb == "finally") {
        const sender_at_end sender{w_, text_in(operation.at(2)), operation.at(3)};
        const auto inner = run(&operation.at(1));
        co_await inner;
      } else {
        apply(operation.as_array());
      }
    }
  }

  json::array outputs;

private:
  static flow<> nothing() { co_return; }

  flow<> wait_for(const json::array* operation) {
    const auto verb = text_in(operation->at(0));
    const std::span arguments{operation->begin() + 1, operation->end()};
    if (verb == "start") {
      // A step starts when it is awaited, and `race` leaves it running.
      const auto step = started_.emplace(text_in(arguments[0]), step_of(arguments[1])).first->second;
      const auto race = w_.race(step, nothing());
      co_await race;
    } else if (verb == "await") {
      const auto step = step_of(arguments[0]);
      const auto value = co_await step;
      outputs.emplace_back(value);
      if (step.update) update_ = step.update;
    } else if (verb == "any") {
      std::vector<program_step> steps;
      for (const auto& step : arguments) steps.push_back(step_of(step));
      const auto any = w_.any(steps);
      const auto index = co_await any;
      (void)steps[index].result();
      outputs.emplace_back(index);
    } else if (verb == "all" || outputs.back() == arguments[0]) {
      std::vector<flow<>> branches;
      for (const auto& branch : arguments.subspan(verb == "if" ? 1 : 0)) branches.push_back(run(&branch));
      const auto all = w_.all(branches);
      co_await all;
    }
  }

  void apply(const json::array& operation) {
    const auto verb = text_in(operation.at(0));
    if (verb == "send") {
      w_.send<Deposit>(text_in(operation.at(1)), amount(operation.at(2)));
    } else if (verb == "reply") {
      update_.value().result().reply(amount(operation.at(1)));
    } else if (verb == "run") {
      outputs.emplace_back(w_.run(text_in(operation.at(1)), [&] { return operation.at(2).as_int64(); }));
    } else if (verb == "version") {
      outputs.emplace_back(w_.version(text_in(operation.at(1)), operation.at(2).to_number<std::uint32_t>()));
    } else if (verb == "now") {
      outputs.emplace_back(w_.now());
    } else if (verb == "onCancel") {
      guards_.push_back(w_.on_cancel([this, program = &operation.at(1)] { return run(program); }));
    } else if (verb == "onFailure") {
      // In C++, only the undo of a step is such a function. The vectors reserve the digest 1.
      run_.record({.kind = step_kind::on_failure,
                   .name = text_in(operation.at(1)),
                   .digest = operation.at(2).to_number<std::uint32_t>() + 2});
    } else if (verb == "continue") {
      (void)w_.continue_as_new<Deposit>();
    } else {
      throw std::logic_error{verb == "throw" ? "a bug" : "unknown operation " + verb};
    }
  }

  program_step step_of(const json::value& step) {
    if (step.is_string()) return started_.at(text_in(step));
    const auto kind = text_in(step.at(0));
    const auto& first = step.at(1);
    if (kind == "sleep") return {w_.sleep(milliseconds{first.as_int64()}).raw()};
    if (kind == "until")
      return {w_.sleep_until(std::chrono::sys_time<milliseconds>{milliseconds{first.as_int64()}}).raw()};
    if (kind == "call") return {w_.call<Deposit, Deposit>(text_in(first), amount(step.at(2))).raw()};
    if (kind == "function")
      return {w_.step<Deposit>(
                    text_in(first), [](std::int64_t, Deposit::Builder) {}, step.at(2).as_int64())
                  .raw()};
    if (kind == "update") {
      const auto update = w_.update<Deposit, Deposit>();
      update.raw()->spec.name = text_in(first);
      return {update.raw(), update};
    }
    // `workflow::signal` would make all workflows of this test program accept the type.
    const posthorn::step<Deposit> signal{
        {step_kind::signal, text_in(first), nullptr, capnp::typeId<Deposit>()}};
    if (step.as_array().size() > 2) (void)signal.within(milliseconds{step.at(2).as_int64()});
    return {signal.raw()};
  }

  workflow& w_;
  execution& run_;
  std::map<std::string, program_step> started_;
  std::optional<posthorn::update_step<Deposit, Deposit>> update_;
  std::vector<posthorn::cleanup_guard> guards_;
};

flow<Line> interpret(workflow& w, execution* run, const json::value* program) {
  interpreter code{w, *run};
  const auto whole = code.run(program);
  co_await whole;
  const auto text = json::serialize(code.outputs);
  const auto fill = [&text](Line::Builder line) { line.setText(text); };
  co_return fill;
}

posthorn::detail::workflow_parts workflow_of(const json::value& release) {
  posthorn::detail::workflow_parts out{"flow", capnp::Schema::from<Deposit>()};
  out.code = [program = &release.at("program")](execution& run, value_ptr input) {
    const auto code = [&run, program](workflow& w, Deposit::Reader) { return interpret(w, &run, program); };
    return posthorn::workflow_kind<Deposit, Line>{"flow", code}.parts().code(run, std::move(input));
  };
  const auto revisions = field_or(release, "revisions", json::object{});
  for (const auto& [name, number] : revisions.as_object())
    out.revisions[std::string{name}] = number.to_number<std::uint16_t>();
  return out;
}

// --- entries ---

template <class Enum>
Enum enumerator_in(const json::value& name, Enum last) {
  for (int number = 0; number <= static_cast<int>(last); ++number) {
    if (to_string(static_cast<Enum>(number)) == text_in(name)) return static_cast<Enum>(number);
  }
  throw std::invalid_argument{"unknown name " + text_in(name)};
}

posthorn::workflows::step_spec spec_in(const json::value& entry) {
  posthorn::workflows::step_spec out{enumerator_in(entry.at("kind"), step_kind::on_cancel),
                                     text_in(field_or(entry, "name", ""))};
  if (records_value(out.kind)) out.input = posthorn::detail::plain_value(json::serialize(entry.at("body")));
  if (const auto type = field_or(entry, "type", nullptr); !type.is_null()) {
    out.input = type == "a" ? posthorn::detail::value_of<Deposit>(amount(0))
                            : posthorn::detail::value_of<Balance>([](auto) {});
  }
  if (out.kind == step_kind::call || out.kind == step_kind::function || reads_inbox(out.kind))
    out.result_type = capnp::typeId<Deposit>();
  out.limit = milliseconds{number_in(entry, "within")};
  out.until = number_in(entry, "until");
  out.due = number_in(entry, "due");
  out.digest = static_cast<std::uint32_t>(number_in(entry, "digest"));
  out.release = static_cast<std::uint32_t>(number_in(entry, "release"));
  out.revision = static_cast<std::uint16_t>(number_in(entry, "revision"));
  out.unwinds = entry.as_object().contains("unwinds");
  return out;
}

history_entry entry_in(const json::value& entry, std::int64_t time_before) {
  history_entry out{.step = static_cast<std::uint32_t>(number_in(entry, "step")),
                    .at = number_in(entry, "at", time_before),
                    .resumes_losers = true};
  const auto message = [&] {
    return posthorn::detail::value_of<Deposit>(amount(field_or(entry, "body", 0)));
  };
  if (entry.at("e") == "begun") {
    out.spec.input = message();
  } else if (entry.at("e") == "started") {
    out.what = history_entry::event::started;
    out.spec = spec_in(entry);
  } else {
    out.what = history_entry::event::ended;
    out.since = number_in(entry, "since");
    out.outcome = {enumerator_in(entry.at("end"), step_end::withdrawn),
                   entry.as_object().contains("body") ? message() : nullptr,
                   text_in(field_or(entry, "reason", ""))};
  }
  return out;
}

json::object fields_of(const history_entry& entry) {
  if (entry.what == history_entry::event::ended)
    return {{"e", "ended"}, {"step", entry.step}, {"end", to_string(entry.outcome.end)}};
  const auto& spec = entry.spec;
  json::object out{{"e", "started"}, {"step", entry.step}, {"kind", to_string(spec.kind)}};
  if (!spec.name.empty()) out["name"] = spec.name;
  if (records_value(spec.kind)) {
    const auto& digits = spec.input->body;
    out["body"] = std::stoll(std::string{reinterpret_cast<const char*>(digits.data()), digits.size()});
  } else if (spec.input) {
    out["body"] = message_in<Deposit>(spec.input)->getAmount();
    if (spec.kind != step_kind::answer) out["type"] = "a";
  }
  const auto add = [&out](std::string_view name, std::int64_t number) {
    if (number != 0) out[name] = number;
  };
  add(spec.until != 0 ? "until" : "within", spec.until != 0 ? spec.until : spec.limit.count());
  add("due", spec.due);
  add("answers", spec.answers);
  add("revision", spec.revision);
  return out;
}

// --- vectors ---

json::object verdict_of(execution& code) {
  const auto ending = code.ending();
  if (!ending) return {{"verdict", code.continuation() ? "continued" : "waiting"}};
  if (ending->end != step_end::done) return {{"verdict", "failed"}, {"reason", ending->reason}};
  json::object out{{"verdict", "done"}};
  if (ending->result) out["body"] = parsed(message_in<Line>(ending->result)->getText().cStr());
  return out;
}

class vector_player {
public:
  vector_player(const json::value& vector, bool always_replays)
      : always_replays_{always_replays},
        release_{number_in(vector, "release", 1)},
        workflow_{workflow_of(vector)} {
    const auto entries = field_or(vector, "history", parsed(R"([{"e": "begun", "at": 1000}])"));
    for (const auto& entry : entries.as_array())
      history_.push_back(entry_in(entry, history_.empty() ? 0 : history_.back().at));
  }

  // Returns the difference from the expected result, or an empty string.
  std::string play(const json::value& task) {
    auto result = run(task);
    auto expected = task.as_object();
    for (const auto* const input : {"deploy", "now", "event"}) expected.erase(input);
    if (result.contains("reason") && expected.contains("reason") &&
        text_in(result["reason"]).find(text_in(expected["reason"])) != std::string::npos)
      expected["reason"] = result["reason"];
    return result == expected ? "" : json::serialize(result) + " instead of " + json::serialize(expected);
  }

private:
  json::object run(const json::value& task) {
    const auto* const deploy = task.as_object().if_contains("deploy");
    const auto* const event = task.as_object().if_contains("event");
    if (always_replays_ || deploy != nullptr) code_.reset();
    if (deploy != nullptr) {
      workflow_ = workflow_of(*deploy);
      release_ = number_in(*deploy, "release", 2);
    }
    const auto now = number_in(task, "now", event != nullptr ? number_in(*event, "at") : history_.back().at);
    bool is_replaying = !code_;
    json::object out;
    try {
      if (is_replaying) {
        const posthorn::workflows::code_rules rules{static_cast<std::uint32_t>(release_),
                                                    &workflow_.revisions};
        code_ = std::make_unique<execution>("flow/1", &workflow_.code, rules);
        if (event != nullptr) code_->expect_end(entry_in(*event, 0).step);
        code_->replay(history_, now);
      }
      is_replaying = false;
      if (event != nullptr) code_->deliver(entry_in(*event, 0), now);
      out = verdict_of(*code_);
    } catch (const std::exception&) {
      out = {{"verdict", "stopped"}, {"reason", code_->reason_of_exception()}};
      if (is_replaying && code_->matched_count() < history_.size()) out["matched"] = code_->matched_count();
    }
    auto& entries = out["entries"].emplace_array();
    for (const auto& entry : code_->take_new_entries()) {
      if (entry.what == history_entry::event::noted) continue;
      history_.push_back(entry);
      if (!entry.is_delivery()) entries.emplace_back(fields_of(entry));
    }
    return out;
  }

  const bool always_replays_;
  std::int64_t release_;
  posthorn::detail::workflow_parts workflow_;
  std::vector<history_entry> history_;
  std::unique_ptr<execution> code_;
};

// Returns the first difference, or an empty string.
std::string play(const json::value& vector) {
  for (const bool always_replays : {false, true}) {
    vector_player player{vector, always_replays};
    for (const auto& task : vector.at("tasks").as_array()) {
      if (auto difference = player.play(task); !difference.empty()) return difference;
    }
  }
  return "";
}

std::map<std::string, json::value> read_vectors() {
  std::map<std::string, json::value> out;
  for (const auto& file : std::filesystem::directory_iterator{POSTHORN_REPLAY_FOLDER}) {
    if (file.path().extension() != ".json") continue;
    std::ostringstream text;
    text << std::ifstream{file.path()}.rdbuf();
    const auto vectors = parsed(text.str());
    for (const auto& vector : vectors.as_array()) {
      const auto languages = field_or(vector, "languages", parsed(R"(["cpp"])"));
      const bool is_for_cpp =
          std::ranges::any_of(languages.as_array(), [](const json::value& one) { return one == "cpp"; });
      if (is_for_cpp && field_or(vector, "format", "capnp") == "capnp")
        out.emplace(text_in(vector.at("name")), vector);
    }
  }
  return out;
}

TEST_CASE("an execution passes the replay vectors", "[vectors]") {
  const auto vectors = read_vectors();
  REQUIRE(!vectors.empty());
  for (const auto& [name, vector] : vectors) {
    INFO(name);
    CHECK(play(vector) == "");
  }
}

TEST_CASE("a wrong replay vector fails", "[vectors]") {
  const auto right = read_vectors().at("another name stops a replay");
  const auto mistakes = parsed(
      R"({"verdict": "waiting", "matched": 1, "reason": "other", "entries": [{"e": "ended", "step": 1}]})");
  for (const auto& [name, value] : mistakes.as_object()) {
    auto wrong = right;
    wrong.at("tasks").at(0).as_object()[name] = value;
    CHECK(play(wrong) != "");
  }
}

}  // namespace replay_vectors_test
