#include "node/test_server/test_session.hpp"

#include "base/readable_text.hpp"
#include "broker/broker.hpp"

#include <algorithm>

namespace posthorn::test_server {

namespace {

// The test gets an answer after this many log lines, or this much virtual time. So it can tell that the server lives.
constexpr std::size_t unsent_log_max = 1000;
constexpr std::chrono::milliseconds node_slice = std::chrono::hours{6},
                                    cluster_slice = std::chrono::seconds{10};
// The nodes' clocks count nanoseconds in 64 bits, and a timer may be 100 years ahead.
constexpr std::int64_t year_2150 = 5'680'281'600'000;

fault fault_named(std::string_view name) {
  constexpr auto names =
      std::to_array<std::string_view>({"crash", "stop", "start", "pause", "resume", "isolate", "heal"});
  const auto* const found = std::find(names.begin(), names.end(), name);
  if (found == names.end()) throw test_failure{"unknown control item " + in_quotes(name)};
  return static_cast<fault>(found - names.begin());
}

int count_field(const workers::fields& given, std::string_view name, std::size_t most) {
  const auto count = given.number_or(name, 1);
  if (count < 1 || std::cmp_greater(count, most))
    throw test_failure{in_quotes(name) + " must be from 1 to " + std::to_string(most)};
  return static_cast<int>(count);
}

workers::item control_item(boost::json::object head) { return {std::move(head), {}}; }

}  // namespace

std::vector<workers::item> test_session::answer(std::vector<workers::item> items) {
  for (auto& next : items) {
    const workers::fields given{next};
    if (!nodes_) {
      begin(given);
    } else if (given.has("c")) {
      on_connection_item(std::move(next));
    } else {
      on_control(given);
    }
    std::erase_if(connections_, [](const auto& entry) { return entry.second.is_closed(); });
  }
  for (auto& line : std::exchange(log_, {})) out_.push_back(std::move(line));
  if (nodes_) out_.push_back(control_item({{"t", "time"}, {"now", nodes_->now()}}));
  return std::exchange(out_, {});
}

void test_session::begin(const workers::fields& given) {
  constexpr std::size_t nodes_max = 7;
  if (given.text("t") != "begin") throw test_failure{"the first item must be 'begin'"};
  test_settings settings;
  settings.seed = static_cast<std::uint64_t>(given.number_or("seed", 1));
  settings.defects.in_workflows = given.text_or("defect");
  settings.log = [this](log_severity how, const std::string& line) {
    if (how >= log_severity::warning) log_.push_back(control_item({{"t", "log"}, {"text", line}}));
  };
  nodes_ = start_nodes(count_field(given, "nodes", nodes_max), settings);
}

std::size_t test_session::place_in(const workers::fields& given) const {
  return static_cast<std::size_t>(count_field(given, "node", nodes_->count()) - 1);
}

void test_session::on_control(const workers::fields& given) {
  const auto type = given.text("t");
  if (type == "run") return run(given.number_or("until"));
  if (type == "report") return report();
  if (type == "failAt")
    return nodes_->fail_at(given.text("point"), static_cast<unsigned>(count_field(given, "on", INT32_MAX)));
  inject(fault_named(type), place_in(given));
}

void test_session::on_connection_item(workers::item next) {
  const workers::fields given{next};
  const auto number = given.number("c");
  if (given.text("t") == "hello") {
    connections_.try_emplace(number, *nodes_, place_in(given), [this, number](workers::item sent) {
      sent.head["c"] = number;
      out_.push_back(std::move(sent));
    });
  }
  // The test may not know yet that the connection has closed.
  const auto found = connections_.find(number);
  if (found == connections_.end()) return;
  if (given.text("t") == "close") return found->second.close(/*is_to_blame=*/true);
  next.head.erase("c");
  found->second.receive(std::move(next));
}

void test_session::run(std::int64_t until) {
  if (until > year_2150) throw test_failure{"virtual time ends in the year 2150"};
  const auto has_output = [this] {
    for (auto& entry : connections_) entry.second.poll();
    return !out_.empty() || log_.size() >= unsent_log_max;
  };
  const std::chrono::milliseconds left{std::max<std::int64_t>(until - nodes_->now(), 0)};
  // A poll may give the node work, which comes before time passes.
  nodes_->run_until({}, has_output);
  nodes_->run_until(std::min(left, nodes_->count() == 1 ? node_slice : cluster_slice), has_output);
  if (!nodes_->has_failed()) return;
  inject(fault::crash, 0);
  out_.push_back(control_item({{"t", "crashed"}}));
}

void test_session::inject(fault what, std::size_t place) {
  if (what == fault::crash || what == fault::stop || what == fault::pause) {
    for (auto& entry : connections_) {
      if (entry.second.place() == place) entry.second.fail("the node is down", /*may_retry=*/true);
    }
    std::erase_if(connections_, [](const auto& entry) { return entry.second.is_closed(); });
  }
  nodes_->inject(what, place);
}

void test_session::report() {
  boost::json::array problems;
  for (std::size_t place = 0; place < nodes_->count(); ++place) {
    const auto node = nodes_->node_at(place);
    if (!node) continue;
    for (const auto& found : node->whole.problems()) {
      // A simulated node never syncs.
      if (found.what == problem_kind::not_durable) continue;
      const auto known = node->whole.context().problems.find({&found.what, 1}, found.path);
      problems.push_back(boost::json::object{{"kind", to_string(found.what)},
                                             {"path", found.path},
                                             {"reason", found.reason + (known ? known->stack : "")}});
    }
  }
  out_.push_back(control_item({{"t", "report"},
                               {"problems", std::move(problems)},
                               {"fingerprint", std::to_string(nodes_->fingerprint())}}));
}

}  // namespace posthorn::test_server
