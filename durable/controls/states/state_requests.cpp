#include "durable/controls/states/state_requests.hpp"

#include "base/base64.hpp"
#include "base/exception_text.hpp"
#include "base/json_text.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/kafka/reader_threads.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/core/builtin_feature.hpp"
#include "durable/controls/search/run_search.hpp"
#include "durable/controls/states/led_changes.hpp"
#include "durable/controls/states/led_erasures.hpp"
#include "durable/controls/states/led_states.hpp"
#include "mailbox/routing/topology.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <algorithm>
#include <mutex>

namespace posthorn::states {

namespace {

namespace json = boost::json;

void answer_here(node_context& node, const json::object& request, const answer_handler& done) {
  if (request.at("states") == "erase") return erase_here(node, request, done);
  request.at("states") == "scan" ? done(scan_led_states(node, request))
                                 : change_led_states(node, request, done);
}

// Each leader has its own page. The merged one ends where the first of those that are not complete ends.
class merged_scan : public std::enable_shared_from_this<merged_scan> {
public:
  merged_scan(node_context& node, const json::object& scan, std::size_t leader_count,
              std::function<void(result<scanned_page>)> done)
      : node_{node},
        count_max_{number_at(scan, "count")},
        is_descending_{part(scan, "descending") == true},
        missing_count_{leader_count},
        done_{std::move(done)} {}

  void ask(node_number leader, const json::object& scan) {
    ask_leader(node_, leader, scan, [self = shared_from_this(), leader, scan](result<json::object> answer) {
      try {
        if (answer && self->add(*answer)) return self->ask(leader, rest_of(scan, *answer));
      } catch (...) {
        answer = refused("the answer of another node is invalid: " + current_exception_text());
      }
      self->end_part(answer ? result<void>{} : answer.error());
    });
  }

private:
  static json::object rest_of(json::object scan, const json::object& answer) {
    scan["after"] = answer.at("paused_after");
    scan["size"] = answer.at("size");
    scan["taken"] = answer.at("taken");
    return scan;
  }

  [[nodiscard]] bool precedes(const std::string& a, const std::string& b) const {
    return is_descending_ ? b < a : a < b;
  }

  // Returns true if the leader has only paused.
  bool add(json::object& answer) {
    const std::lock_guard guard{mutex_};
    for (auto& row : answer.at("rows").as_array())
      page_.rows.push_back({position_in_text(row.at(0).as_string()), std::move(row.at(1))});
    page_.count += number_at(answer, "count");
    for (const auto& [version, count] : answer.at("versions").as_object())
      page_.versions[std::stoull(std::string{version})] += count.to_number<std::uint64_t>();
    if (answer.contains("paused_after")) return true;
    page_.is_rebuilding = page_.is_rebuilding || answer.at("is_rebuilding") == true;
    page_.omitted_count += number_at(answer, "omitted");
    if (const auto* const next = answer.if_contains("more_from")) {
      auto position = position_in_text(next->as_string());
      if (!page_.has_more || precedes(position, end_)) end_ = std::move(position);
      page_.has_more = true;
    }
    return false;
  }

  void end_part(const result<void>& how) {
    {
      const std::lock_guard guard{mutex_};
      if (!how) outcome_ = how;
      if (--missing_count_ != 0) return;
    }
    if (!outcome_) return done_(outcome_.error());
    auto& rows = page_.rows;
    if (page_.has_more)
      std::erase_if(rows, [this](const auto& one) { return !precedes(one.position, end_); });
    std::ranges::sort(rows,
                      [this](const auto& a, const auto& b) { return precedes(a.position, b.position); });
    page_.has_more = page_.has_more || rows.size() > count_max_;
    rows.resize(std::min(rows.size(), count_max_));
    done_(std::move(page_));
  }

  node_context& node_;
  const std::size_t count_max_;
  const bool is_descending_;
  std::mutex mutex_;  // guards what follows, until the last part has ended
  scanned_page page_;
  std::string end_;  // the first position that a leader has left out
  result<void> outcome_;
  std::size_t missing_count_;
  const std::function<void(result<scanned_page>)> done_;
};

}  // namespace

const json::value& part(const json::object& from, std::string_view key) {
  static const json::value missing;
  const auto* const found = from.if_contains(key);
  return found != nullptr ? *found : missing;
}

std::uint64_t number_at(const json::object& from, std::string_view key) {
  boost::system::error_code other;
  return part(from, key).to_number<std::uint64_t>(other);
}

std::string text_at(const json::object& from, std::string_view key) {
  const auto* const found = part(from, key).if_string();
  return found != nullptr ? std::string{*found} : "";
}

void on_reader(node_context& node, std::function<void()> work, const answer_handler& done) {
  constexpr std::int64_t open_max = 256;
  auto* const open = node.system.metrics().gauge_singleton(
      "posthorn", "state-requests-open",
      "Requests about stored states that wait for a reader thread or run on one.");
  if (open->value() >= open_max)
    return done(overloaded("too many requests about stored states wait on this node: try again later"));
  open->inc();
  node.readers->post([open, job = std::move(work), done] {
    try {
      job();
    } catch (const control::call_failure& why) {
      done(why.as_error());
    } catch (...) {
      done(refused("the request failed: " + current_exception_text()));
    }
    open->dec();
  });
}

std::optional<node_number> leader_of_queue(const node_context& node, const queue_definition& queue) {
  if (node.others == nullptr) return node.number;
  return queue.group == group_id{} ? home_of(queue.id) : node.groups->leader_of(queue.group);
}

void ask_leader(node_context& node, node_number leader, json::object request, const answer_handler& done) {
  if (leader == node.number)
    return on_reader(
        node, [&node, own = std::move(request), done] { answer_here(node, own, done); }, done);
  // The answer may be too large for the cluster's thread to parse.
  node.others->search_runs(leader, json_text(request), [&node, done](result<std::string> text) {
    if (!text) return done(text.error());
    on_reader(
        node, [done, own = std::move(*text)] { done(control::object_in(std::as_bytes(std::span{own}))); },
        done);
  });
}

bool is_state_request(std::string_view text) noexcept { return text.starts_with(R"({"states":)"); }

void answer_peer(node_context& node, std::string_view request,
                 const std::function<void(result<std::string>)>& done) {
  const answer_handler reply = [done](const result<json::object>& answer) {
    answer ? done(json_text(*answer)) : done(answer.error());
  };
  const auto work = [&node, text = std::string{request}, reply] {
    answer_here(node, control::object_in(std::as_bytes(std::span{text})), reply);
  };
  on_reader(node, work, reply);
}

void scan_at_leaders(node_context& node, const json::object& scan,
                     std::function<void(result<scanned_page>)> done) {
  const auto leaders = search::shards_by_leader(node, std::string{scan.at("kind").as_string()});
  if (!leaders) return done(leaders.error());
  const auto merged = std::make_shared<merged_scan>(node, scan, leaders->size(), std::move(done));
  for (const auto& [leader, shards] : *leaders) {
    auto own = scan;
    auto& ids = own["shards"].emplace_array();
    for (const auto shard : shards) ids.emplace_back(shard.value);
    merged->ask(leader, own);
  }
}

std::string position_text(std::string_view position) { return base64_of(position, base64_form::url_safe); }

std::string position_in_text(std::string_view text) {
  auto out = octets_of_base64(text, base64_form::url_safe);
  if (!out || out->size() > actor_path_size_max)
    control::throw_invalid("'after' must be the 'next' of the previous page");
  return std::move(*out);
}

void count_states(node_context& node, std::string_view kind, std::string_view operation, std::size_t count) {
  if (count == 0) return;
  node.system.metrics()
      .counter_family("posthorn", "actor-states", {"kind", "operation"},
                      "Stored states that were listed, counted, exported, imported, migrated or republished.",
                      "1", true)
      ->get_or_add({{"kind", kind}, {"operation", operation}})
      ->inc(static_cast<std::int64_t>(count));
}

}  // namespace posthorn::states
