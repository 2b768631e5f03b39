// The service that the simulator's workers run. An account books each amount in its balance and in a map, so a turn that is
// lost, repeated, or based on a wrong state makes the two differ.
#pragma once

#include "base/json_parse.hpp"
#include "durable/workers/protocol/item.hpp"

#include <boost/json/serialize.hpp>

#include <optional>

namespace worker_storm {

namespace json = boost::json;
using posthorn::workers::fields;
using posthorn::workers::item;

inline json::value parsed(std::span<const std::byte> body) {
  return posthorn::parse_json({reinterpret_cast<const char*>(body.data()), body.size()}).value;
}

inline std::string accounts_manifest(int release, int idle_after, bool is_strictly_ordered) {
  json::object messages;
  for (const char* type : {"deposit", "credit", "send", "ask", "later", "flaky", "keyed", "refuse", "close",
                           "open", "arm", "disarm", "ring", "poison"})
    messages[type].emplace_object();
  const json::object options{{"timeout", 1000},
                             {"attempts", 1000},
                             {"retryMax", 200},
                             {"idleAfter", idle_after},
                             {"strictOrder", is_strictly_ordered}};
  return R"({"service": "bank", "shards": 3, "release": "r)" + std::to_string(release) +
         R"(", "kinds": [{"name": "account", "type": "actor", "queries": {"audit": {}}, "maps": ["book"], "messages": )" +
         json::serialize(messages) + R"(, "options": )" + json::serialize(options) + "}]}";
}

// One run of a handler. If it needs a value that it lacks, it sets `read`, and is run again when the value has come.
class account_turn {
public:
  account_turn(json::object before, const fields& message, const std::vector<item>& values,
               const std::string& ask_id, bool is_unlucky)
      : state{std::move(before)}, input_(parsed(message.body("body"))), values_{values} {
    const auto type = message.has("answers") ? "answer" : message.text("type");
    if (type == "audit") {
      audit();
      return;
    }
    ++count("turns");
    handle(type, ask_id);
    if (type == "flaky" && is_unlucky) end_with("failed");
    outcome.head["effects"] = effects_;
    outcome.head["state"] = body(state);
  }

  json::object state;
  item outcome{{{"t", "result"}, {"verdict", "done"}, {"version", 0}}};
  std::optional<json::object> read;
  bool ends_task = false;

private:
  void handle(std::string_view type, const std::string& ask_id) {
    if (type == "answer") return static_cast<void>(--count("asks"));
    if (type == "credit") return book("in", given("amount"));
    if (type == "deposit" && count("closed") != 0) return add({{"do", "stash"}});
    if (type == "keyed" && values_.empty()) read = json::object{{"what", "key"}};
    if (type == "deposit" || type == "flaky" || type == "keyed" || type == "refuse")
      book("in", given("amount"));
    if (type == "refuse") end_with("rejected");
    if (type == "send" || type == "ask") {
      book("out", -given("amount"));
      count("asks") += type == "ask" ? 1 : 0;
      post({{"do", type}, {"to", input_.at("other")}, {"id", ask_id}, {"within", given("delay")}}, "credit");
    }
    handle_timers(type);
    outcome.head["reply"] = body(count("turns"));
  }

  void handle_timers(std::string_view type) {
    if (type == "later")
      post({{"do", "remind"}, {"name", std::to_string(given("id"))}, {"after", given("delay")}}, "credit");
    if (type == "close") {
      count("closed") = 1;
      post({{"do", "remind"}, {"name", "open"}, {"after", given("delay")}}, "open");
    } else if (type == "open") {
      count("closed") = 0;
      add({{"do", "unstash"}});
      ends_task = true;
    } else if (type == "arm") {
      count("armed") = given("id");
      post({{"do", "timer"}, {"name", "bell"}, {"after", given("delay") / 20}}, "ring");
    } else if (type == "disarm") {
      count("armed") = 0;
      add({{"do", "cancelTimer"}, {"name", "bell"}});
    } else if (type == "ring" && std::exchange(count("armed"), 0) != given("id")) {
      ++count("wrong_rings");
    }
  }

  void audit() {
    if (values_.empty() || fields{values_.back()}.flag("more")) {
      read = json::object{{"what", "page"}, {"map", "book"}, {"count", 16}};
      if (!values_.empty()) (*read)["after"] = values_.back().head.at("keys").as_array().back();
      return;
    }
    std::int64_t sum = 0;
    for (const auto& page : values_) {
      for (const auto& amount : page.bodies) sum += std::stoll(amount);
    }
    json::object report{{"sum", sum}};
    for (const char* name : {"balance", "turns", "asks", "wrong_rings"}) report[name] = count(name);
    outcome.head["reply"] = body(report);
  }

  void book(const std::string& side, std::int64_t amount) {
    count("balance") += amount;
    add({{"do", "put"},
         {"map", "book"},
         {"key", side + std::to_string(given("id"))},
         {"body", body(amount)}});
  }
  void end_with(std::string_view verdict) {
    outcome.head["verdict"] = verdict;
    outcome.head["reason"] = "on purpose";
    ends_task = verdict == "failed";
  }
  void post(json::object effect, const char* type) {
    effect["type"] = type;
    effect["body"] = body(input_);
    add(std::move(effect));
  }
  void add(json::object effect) { effects_.emplace_back(std::move(effect)); }
  std::size_t body(const json::value& value) {
    outcome.bodies.push_back(json::serialize(value));
    return outcome.bodies.size() - 1;
  }
  std::int64_t& count(const char* name) { return state.emplace(name, 0).first->value().as_int64(); }
  [[nodiscard]] std::int64_t given(const char* name) const { return input_.at(name).as_int64(); }

  json::value input_;
  const std::vector<item>& values_;
  json::array effects_;
};

}  // namespace worker_storm
