#include "durable/controls/search/run_search.hpp"

#include "base/exception_text.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/replication.hpp"
#include "broker/kafka/reader_threads.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/core/builtin_feature.hpp"
#include "durable/controls/search/led_runs.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <mutex>

namespace posthorn::search {

namespace {

constexpr std::int64_t open_searches_max = 256;

template <class Work>
result<found_runs> with_errors_returned(const Work& work) {
  try {
    return work();
  } catch (...) {
    return refused("the search failed: " + current_exception_text());
  }
}

void search_on_reader(node_context& node, std::function<run_query()> make_query, search_completion done) {
  auto* const open = node.system.metrics().gauge_singleton(
      "posthorn", "workflow-searches-open", "Searches for runs that wait for a reader thread or run on one.");
  if (open->value() >= open_searches_max)
    return done(overloaded("too many searches wait on this node: try again later"));
  open->inc();
  node.readers->post([&node, open, query = std::move(make_query), then = std::move(done)] {
    auto found = with_errors_returned([&] { return search_led_runs(node, query()); });
    open->dec();
    then(std::move(found));
  });
}

class merged_search {
public:
  merged_search(std::size_t part_count, std::size_t page_size, search_completion done)
      : missing_count_{part_count}, page_size_{page_size}, done_{std::move(done)} {}

  void add(result<found_runs> one) {
    {
      const std::lock_guard guard{mutex_};
      if (!one) all_ = one.error();
      if (all_) all_->merge(std::move(*one), page_size_);
      if (--missing_count_ != 0) return;
    }
    done_(std::move(all_));
  }

private:
  std::mutex mutex_;
  result<found_runs> all_{found_runs{}};
  std::size_t missing_count_, page_size_;
  search_completion done_;
};

boost::json::object object_of_peer(std::string_view text) {
  return control::object_in(std::as_bytes(std::span{text}));
}

}  // namespace

result<std::map<node_number, std::vector<group_id>>> shards_by_leader(const node_context& node,
                                                                      const std::string& kind) {
  std::map<node_number, std::vector<group_id>> out;
  if (node.others == nullptr) {
    out[node.number].emplace_back();
    return out;
  }
  const error no_leader{errc::unreachable, "a shard of " + in_quotes(kind) +
                                               " has no leader: try again, or see `posthorn cluster status`"};
  const auto access = node.access->snapshot();
  const auto* const placed = access->placement_of(kind);
  if (placed == nullptr || placed->groups.empty()) return no_leader;
  for (const auto& [first, shard] : placed->groups) {
    const auto leader = node.groups->leader_of(shard);
    if (!leader) return no_leader;
    out[*leader].push_back(shard);
  }
  return out;
}

void search_runs(node_context& node, run_query query, search_completion done) {
  const auto leaders = shards_by_leader(node, query.filter.workflow);
  if (!leaders) return done(leaders.error());
  const auto merged = std::make_shared<merged_search>(leaders->size(), query.page_size, std::move(done));
  for (const auto& [leader, shards] : *leaders) {
    query.shards = shards;
    if (leader == node.number) {
      search_on_reader(
          node, [query] { return query; },
          [merged](result<found_runs> found) { merged->add(std::move(found)); });
      continue;
    }
    node.others->search_runs(leader, json_text(query.json()), [merged](const result<std::string>& text) {
      if (!text) return merged->add(text.error());
      merged->add(with_errors_returned([&text] { return found_runs::read(object_of_peer(*text)); }));
    });
  }
}

void search_for_peer(node_context& node, std::string_view query,
                     const std::function<void(result<std::string>)>& done) {
  const auto read = [text = std::string{query}] { return run_query::read(object_of_peer(text)); };
  search_on_reader(node, read, [done](const result<found_runs>& found) {
    found ? done(json_text(found->json())) : done(found.error());
  });
}

}  // namespace posthorn::search
