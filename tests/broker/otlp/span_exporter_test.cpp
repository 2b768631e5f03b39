#include "broker/otlp/span_exporter.hpp"

#include "base/json_text.hpp"

#include <catch2/catch_test_macros.hpp>

#include <future>
#include <stdexcept>

namespace span_exporter_test {

using namespace posthorn;
using namespace std::chrono_literals;
using verdict = export_outcome::verdict;
using cancelled = std::function<bool()>;
using batches = std::vector<std::string>;

namespace {

// Nothing happens by time, unless a test shortens one of these.
constexpr export_rules patient{.queue_max = 4,
                               .batch_max = 2,
                               .interval = 1h,
                               .pause_first = 1h,
                               .pause_max = 1h,
                               .attempts_max = 3,
                               .flush_time = 1h,
                               .warning_interval = 1h};
constexpr export_rules without_pauses = [] {
  auto out = patient;
  out.pause_first = 0ms;
  return out;
}();

// An exporter with a scripted collector. Each span's name is one letter. Read `sent` and `lines` after `stop`.
struct scripted_export {
  using script = std::function<export_outcome(std::size_t request_index, const cancelled&)>;

  scripted_export(export_rules rules, script respond) {
    exporter.emplace(
        rules, std::vector<span_attribute>{}, "collector:4318",
        [this, respond = std::move(respond)](const std::string& body, const cancelled& is_cancelled) {
          const auto request = json_value(body).value();
          auto& names = sent.emplace_back();
          for (const auto& span :
               request.at("resourceSpans").at(0).at("scopeSpans").at(0).at("spans").as_array())
            names += span.at("name").as_string().c_str();
          return respond(sent.size() - 1, is_cancelled);
        },
        [this](log_severity, const std::string& line) { lines.push_back(line); });
  }

  void add(std::string_view names) {
    for (const char name : names) exporter->add({"1", "2", "3", "", std::string(1, name)});
  }
  template <class Condition>
  export_counts wait_until(Condition holds) {
    const auto deadline = std::chrono::steady_clock::now() + 1min;
    while (!holds(exporter->counts()) && std::chrono::steady_clock::now() < deadline)
      std::this_thread::yield();
    REQUIRE(holds(exporter->counts()));
    return exporter->counts();
  }
  export_counts drained() {
    return wait_until([](const export_counts& now) { return now.waiting == 0; });
  }
  void stop() { exporter.reset(); }

  batches sent;
  std::vector<std::string> lines;
  std::optional<span_exporter> exporter;
};

export_outcome accept_all(std::size_t, const cancelled&) { return {}; }
export_outcome always_down(std::size_t, const cancelled&) { return {verdict::retry, "down"}; }

}  // namespace

TEST_CASE("there is no exporter without an endpoint", "[otlp]") {
  CHECK(span_exporter::start({}, "node", nullptr).value() == nullptr);
  CHECK(span_exporter::start({.endpoint = "localhost"}, "node", nullptr).has_error());
}

TEST_CASE("a full batch is sent at once, and the rest at the stop", "[otlp]") {
  scripted_export it{patient, accept_all};
  it.add("abc");
  CHECK(it.wait_until([](const export_counts& now) { return now.exported == 2; }).waiting == 1);
  it.stop();
  CHECK(it.sent == batches{"ab", "c"});
  CHECK(it.lines.empty());
}

TEST_CASE("a batch that does not fill is sent after the interval", "[otlp]") {
  auto rules = patient;
  rules.interval = 1ms;
  scripted_export it{rules, accept_all};
  it.add("a");
  CHECK(it.drained().exported == 1);
}

TEST_CASE("while the collector hangs, spans beyond the queue's limit are dropped and counted", "[otlp]") {
  std::promise<void> entered, released;
  scripted_export it{patient, [&](std::size_t index, const cancelled&) {
                       if (index == 0) {
                         entered.set_value();
                         released.get_future().wait();
                       }
                       return export_outcome{};
                     }};
  it.add("ab");
  entered.get_future().wait();
  it.add("cdefghi");
  CHECK(it.exporter->counts().waiting == 6);
  released.set_value();
  const auto counts = it.drained();
  CHECK(counts.exported == 6);
  CHECK(counts.overflowed == 3);
  it.stop();
  CHECK(it.sent == batches{"ab", "cd", "ef"});
  REQUIRE(it.lines.size() == 1);
  CHECK(it.lines[0].find("does not keep up") != std::string::npos);
}

TEST_CASE("a batch is retried until it is accepted, with one warning", "[otlp]") {
  scripted_export it{without_pauses, [](std::size_t index, const cancelled&) -> export_outcome {
                       if (index == 1) throw std::runtime_error{"no file descriptors"};
                       return index == 0 ? export_outcome{verdict::retry, "down"} : export_outcome{};
                     }};
  it.add("ab");
  const auto counts = it.drained();
  CHECK(counts.exported == 2);
  CHECK(counts.failed_requests == 2);
  it.stop();
  CHECK(it.sent == batches{"ab", "ab", "ab"});
  CHECK(it.lines == std::vector<std::string>{
                        "the export of spans to collector:4318 fails: down (spans dropped so far: 0)",
                        "the export of spans to collector:4318 works again"});
}

TEST_CASE("a batch is dropped after its last attempt", "[otlp]") {
  scripted_export it{without_pauses, always_down};
  it.add("abcd");
  CHECK(it.drained().undelivered == 4);
  it.stop();
  CHECK(it.sent == batches{"ab", "ab", "ab", "cd", "cd", "cd"});
  CHECK(it.lines.size() == 1);
}

TEST_CASE("rejected spans are counted and not sent again", "[otlp]") {
  const std::vector<export_outcome> script{
      {verdict::rejected, "400"}, {verdict::accepted, "old", 1}, {verdict::accepted, "old", 1000}};
  auto rules = without_pauses;
  rules.queue_max = 6;
  scripted_export it{rules, [&](std::size_t index, const cancelled&) { return script.at(index); }};
  it.add("abcdef");
  const auto counts = it.drained();
  CHECK(counts.rejected == 5);
  CHECK(counts.exported == 1);
  it.stop();
  CHECK(it.sent == batches{"ab", "cd", "ef"});
}

TEST_CASE("a stop ends the pause that the collector asked for, and tries once more", "[otlp]") {
  scripted_export it{without_pauses, [](std::size_t, const cancelled&) {
                       return export_outcome{verdict::retry, "429", 0, 1h};
                     }};
  it.add("abc");
  it.wait_until([](const export_counts& now) { return now.failed_requests != 0; });
  it.stop();
  CHECK(it.sent == batches{"ab", "ab"});
  CHECK(it.lines.back() == "the node stops with spans that were not exported: 3");
}

TEST_CASE("a stop cancels a request that the collector never answers", "[otlp]") {
  auto rules = patient;
  rules.flush_time = 0ms;
  std::promise<void> entered;
  scripted_export it{rules, [&](std::size_t, const cancelled& is_cancelled) {
                       entered.set_value();
                       while (!is_cancelled()) std::this_thread::yield();
                       return export_outcome{verdict::retry, "slow"};
                     }};
  it.add("abc");
  entered.get_future().wait();
  it.stop();
  CHECK(it.sent == batches{"ab"});
  CHECK(it.lines.back() == "the node stops with spans that were not exported: 3");
}

}  // namespace span_exporter_test
