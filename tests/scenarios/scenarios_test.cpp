// Runs the table of scenarios with handlers in process and in a C++ worker. The SDKs run the same table: tests/scenarios/README.md.
#include "base/type_trailer.hpp"
#include "broker/broker.hpp"
#include "durable/workers/dispatcher/calls.hpp"
#include "posthorn/service.hpp"
#include "posthorn/testing.hpp"
#include "tests/scenarios/scenario_kinds.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <boost/json/serialize.hpp>
#include <catch2/catch_test_macros.hpp>

#include <filesystem>
#include <fstream>
#include <sstream>

namespace scenarios {

using namespace std::chrono_literals;

class player : posthorn::test_node {
public:
  // `workers` is null in process.
  player(const deployment_ptr& code, simulated_worker::mode* workers) : code_{code}, workers_{workers} {
    add(posthorn::service("scenarios")
            .hook(recording_hook(code))
            .with(box_kind(*code),
                  posthorn::workflow_kind<Script, Line>("flow", flow_code{code})
                      .signals<Line>()
                      .update<Notes, Line>()
                      .reuse(posthorn::id_reuse::join),
                  posthorn::workflow_kind<Script, Line>("strict", flow_code{code}).signals<Line>()));
    declare_queue("published");
    bind("published", "amq.topic", "#");
  }

  json play(const json& action) {
    const auto verb = text_at(action, 0);
    json seen;
    if (verb == "send" && action.as_array().size() > 3) {
      send_delayed(action);
    } else if (verb == "send") {
      send<Script>(text_at(action, 1), script_of(action.at(2)));
    } else if (verb == "signal") {
      send<Line>(text_at(action, 1), line_of(text_at(action, 2)));
    } else if (verb == "open" || verb == "openUpdate") {
      open_ = request_for(action);
    } else if (verb == "advance") {
      advance(time_at(action, 1));
    } else if (verb == "failAt") {
      fail_at(text_at(action, 1));
    } else if (verb == "crash" || verb == "restart" || verb == "deploy") {
      if (verb == "deploy") code_->is_fixed = action.at(1) == "fixed";
      verb == "crash" ? crash_and_restart() : restart();
      if (open_) submit(*open_);
    } else if (verb == "killWorker") {
      workers_->crash(time_at(action, 1));
    } else if (verb == "stopWorker" || verb == "startWorker") {
      verb == "stopWorker" ? workers_->stop_workers() : workers_->start_workers();
    } else if (verb == "cancel" || verb == "retry" || verb == "skip" || verb == "terminate") {
      send_raw(text_at(action, 1), posthorn::detail::run_order("posthorn." + verb));
    } else {
      seen = observe(verb, action);
    }
    run();
    return seen;
  }

private:
  struct request {
    posthorn::workers::item call;
    std::future<posthorn::result<posthorn::envelope_ptr>> reply;
  };

  json observe(const std::string& verb, const json& action) {
    if (verb == "ask" || verb == "update" || verb == "start") return reply_to(request_for(action));
    if (verb == "await") return reply_to(std::exchange(open_, std::nullopt).value());
    if (verb == "published") return routing_keys_in("published");
    if (verb == "dead") return has_queue("box.dead") ? routing_keys_in("box.dead").size() : 0;
    if (verb == "crashes") return crashes_;
    if (verb == "outside") return code_->outside.c_str();
    if (verb == "hooks") return code_->hooks;
    if (verb == "keys") return code_->keys.size();
    if (verb == "problems") return problem_kinds();
    const auto name = text_at(action, 1);
    if (verb == "unknown")
      return posthorn::json_value(describe_run(name)).value().at("unknown_outcomes").as_array().size();
    if (verb == "plan") return plan(name, action.at(2).to_number<std::uint32_t>());
    if (verb == "reset") {
      const auto outcome = reset_run(plan_);
      return outcome ? json{} : boost::json::object{{"error", outcome.error().text}};
    }
    if (verb == "query") return ask<bank::Ask, Line>(name)->getText().cStr();
    if (verb == "state") return state<Notes>(name)->getText().cStr();
    if (verb == "run") return posthorn::json_value(describe_run(name)).value().at("state");
    REQUIRE(verb == "find");
    const auto names = find("box").where("text", name).page(100).value();
    return boost::json::array(names.begin(), names.end());
  }

  void send_delayed(const json& action) {
    const posthorn::workers::item call{
        {{"do", "send"}, {"to", action.at(1)}, {"type", "Script"}, {"body", 0}, {"delay", action.at(3)}},
        {posthorn::json_text(boost::json::object{{"json", posthorn::json_text(action.at(2))}})}};
    auto sent = client().publish_envelope(posthorn::workers::envelope_of_call(call, {"test"}));
    run();
    REQUIRE(sent.get().has_value());
  }

  bool has_queue(std::string_view name) {
    return broker().context().actors_vhost.lock()->snapshot()->find_queue(name) != nullptr;
  }

  boost::json::array problem_kinds() {
    boost::json::array kinds;
    for (const auto& one : broker().problems()) kinds.emplace_back(to_string(one.what));
    return kinds;
  }

  boost::json::array routing_keys_in(std::string_view queue) {
    boost::json::array keys;
    while (const auto message = take(queue)) keys.emplace_back(message->routing_key());
    return keys;
  }

  json plan(const std::string& name, std::uint32_t step) {
    const auto made = plan_reset(name, step);
    if (!made) return boost::json::object{{"error", made.error().text}};
    plan_ = *made;
    boost::json::array repeated, dropped;
    for (const auto& one : plan_.repeated) repeated.emplace_back(one.number);
    for (const auto& one : plan_.dropped_compensations) dropped.emplace_back(one.number);
    return boost::json::array{repeated, dropped, plan_.redelivered};
  }

  static boost::json::object start_of(const boost::json::object& input, const boost::json::object& options) {
    boost::json::object body{{"input", input}};
    if (options.contains("reuse")) body["reuse"] = options.at("reuse");
    if (options.contains("delay")) body["delay"] = options.at("delay");
    for (const auto& [option, type] : {std::pair{"signal", "Line"}, {"update", "Notes"}}) {
      if (options.contains(option))
        body["signal"] = {{"type", type}, {"body", boost::json::object{{"text", options.at(option)}}}};
    }
    return body;
  }

  request request_for(const json& action) {
    const auto& content = action.at(2);
    const auto* key = action.as_array().if_contains(3);
    const auto* type = content.is_string() ? "Notes" : "Script";
    auto body = content.is_string() ? boost::json::object{{"text", content}}
                                    : boost::json::object{{"json", posthorn::json_text(content)}};
    if (action.at(0) == "start") {
      type = "posthorn.start";
      body = start_of(body, action.at(3).as_object());
      key = action.at(3).as_object().if_contains("key");
    }
    request made;
    made.call.head = {{"do", "request"}, {"to", action.at(1)}, {"type", type}, {"body", 0}};
    made.call.head["key"] = key != nullptr ? *key : json(std::to_string(++last_key_));
    made.call.bodies = {posthorn::json_text(body)};
    submit(made);
    return made;
  }

  void submit(request& which) {
    const auto make = [&](std::string_view address, std::string_view correlation) {
      return posthorn::workers::envelope_of_call(which.call, {"test", address, correlation});
    };
    which.reply = client().ask_envelope("the actor", make, 1000h);
  }

  // Like an SDK, it repeats the request after a crash.
  json reply_to(request which) {
    run();
    if (has_crashed()) {
      ++crashes_;
      crash_and_restart();
      submit(which);
    }
    const auto reply = done(std::move(which.reply));
    const auto type = posthorn::text_property(reply->properties(), posthorn::property::type);
    if (type == posthorn::requests::done_type) return nullptr;
    if (type == posthorn::requests::conflict_type) return boost::json::object{{"error", "conflict"}};
    const auto body =
        posthorn::json_value({reinterpret_cast<const char*>(reply->body().data()), reply->body().size()})
            .value();
    if (type == posthorn::error_reply_type)
      return boost::json::object{{"error", shown_error(body.as_string())}};
    return body.at(body.as_object().contains("started") ? "started" : "text");
  }

  const deployment_ptr code_;
  simulated_worker::mode* const workers_;
  std::optional<request> open_;
  posthorn::reset_plan plan_;
  int last_key_ = 0, crashes_ = 0;
};

bool is_expected(const json& seen, const json& expected) {
  if (!seen.is_object() || !expected.is_object()) return seen == expected;
  return seen.at("error").as_string().find(expected.at("error").as_string()) != boost::json::string::npos;
}

// Returns the first difference.
std::string play_scenario(const json& steps, simulated_worker::mode* workers = nullptr) {
  const simulated_worker::timed_steps in_process;
  player node{std::make_shared<deployment>(), workers};
  for (const auto& step : steps.as_array()) {
    const auto seen = node.play(step.at("do"));
    const auto* const expected = step.as_object().if_contains("is");
    if (!is_expected(seen, expected != nullptr ? *expected : json{}))
      return posthorn::json_text(step) + " gave " + posthorn::json_text(seen);
  }
  return "";
}

void play_table(simulated_worker::mode* workers) {
  std::ostringstream text;
  text << std::ifstream{POSTHORN_SCENARIOS}.rdbuf();
  const auto table = posthorn::json_value(text.str()).value();
  REQUIRE(!table.as_array().empty());
  for (const auto& scenario : table.as_array()) {
    if (scenario.as_object().contains("sdkOnly") ||
        (scenario.as_object().contains("needsWorker") && workers == nullptr))
      continue;
    INFO(scenario.at("name"));
    CHECK(play_scenario(scenario.at("steps"), workers) == "");
  }
}

TEST_CASE("the table of scenarios holds in process", "[scenarios]") { play_table(nullptr); }

TEST_CASE("the table of scenarios holds in a C++ worker", "[scenarios]") {
  simulated_worker::mode workers;
  play_table(&workers);
  CHECK(workers.task_count != 0);
}

TEST_CASE("a scenario with a wrong expectation fails", "[scenarios]") {
  for (const auto* steps : {R"([{"do": ["state", "box/a"], "is": "x"}])",
                            R"([{"do": ["ask", "box/a", [["reject", "no"]]], "is": {"error": "yes"}}])"})
    CHECK(play_scenario(posthorn::json_value(steps).value()) != "");
}

boost::json::array vectors_in(const char* file) {
  std::ostringstream text;
  text << std::ifstream{std::filesystem::path{POSTHORN_SCENARIOS}.replace_filename(file)}.rdbuf();
  auto out = posthorn::json_value(text.str()).value().as_array();
  REQUIRE(!out.empty());
  return out;
}

TEST_CASE("type trailers are read and written as in the SDKs", "[scenarios]") {
  for (const auto& one : vectors_in("type_trailers.json")) {
    const auto& given = one.as_object();
    const std::string body{given.at("body").as_string()}, text{given.at("text").as_string()};
    INFO(std::string{given.at("name").as_string()});
    CHECK(std::string{posthorn::without_type_trailer(body)} == text);
    const auto types = posthorn::types_in_trailer(body);
    REQUIRE(types.has_value() == given.contains("types"));
    if (!types) continue;
    CHECK(*types == std::string{given.at("types").as_string()});
    if (given.contains("encoded")) CHECK(text + posthorn::type_trailer_of(*types) == body);
  }
}

TEST_CASE("the codes and data of errors are read and written as in the SDKs", "[scenarios]") {
  for (const auto& one : vectors_in("error-details.json")) {
    const auto& given = one.as_object();
    const std::string reason{given.at("reason").as_string()};
    INFO(reason);
    auto [read, info] = posthorn::read_reason(reason);
    CHECK(read == given.at("text").as_string());
    CHECK(!posthorn::read_reason(posthorn::write_reason(reason)).info);
    REQUIRE(info.has_value() == given.contains("code"));
    if (!info) continue;
    CHECK(info->code == given.at("code").as_string());
    REQUIRE(info->data.empty() != given.contains("data"));
    if (given.contains("data")) {
      CHECK(posthorn::json_value(info->data).value() == given.at("data"));
      info->data = boost::json::serialize(given.at("data"));
    }
    if (given.contains("encoded")) CHECK(posthorn::write_reason(read, info) == reason);
  }
}

}  // namespace scenarios
