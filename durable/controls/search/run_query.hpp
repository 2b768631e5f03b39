// A search for the runs of one workflow, and its result. Clients, other nodes and jobs give both as JSON.
//
// Threads   plain values.
// Errors    the `read` functions throw `control::call_failure`.
#pragma once

#include "access/pattern.hpp"
#include "durable/controls/core/control_call.hpp"
#include "durable/turns/run_indexing.hpp"
#include "persist/tables/run_index.hpp"

#include <boost/json/array.hpp>

#include <set>

namespace posthorn::search {

// A run must meet all conditions.
struct run_conditions {
  std::string workflow{};
  std::set<std::uint8_t> states{};  // These are places in `indexed_run_states`. An empty set allows all.
  std::map<std::string, std::string> attributes{};
  time_range started{};
  std::optional<time_range> ended{};

  [[nodiscard]] static run_conditions read(const boost::json::object& filter);
  [[nodiscard]] boost::json::object json() const;
  [[nodiscard]] run_order order() const noexcept { return ended ? run_order::by_end : run_order::by_start; }
  [[nodiscard]] bool matches(const run_facts& run) const;
  friend bool operator==(const run_conditions&, const run_conditions&) = default;
};

// One permission of a user, in a form that can be stored and sent to another node.
class permitted_names {
public:
  // It permits all names.
  permitted_names() : patterns_(1) {}
  permitted_names(const vhost_permissions& permissions, permission which);

  [[nodiscard]] static permitted_names read(const boost::json::array& patterns);
  [[nodiscard]] boost::json::array json() const;
  [[nodiscard]] bool contains(std::string_view name) const;
  // These two recognise only the usual patterns for all names and for none.
  [[nodiscard]] bool is_everything() const;
  [[nodiscard]] bool is_nothing() const;

private:
  void add(std::string text);

  std::vector<pattern> patterns_;
};

struct run_query {
  static constexpr std::int64_t page_size_max = 1000;

  run_conditions filter{};
  permitted_names readable{};
  std::string from{};         // The page begins at this position.
  std::size_t page_size = 0;  // With 0, the runs are only counted.
  // If there is a type, the search fails unless the workflow accepts this signal.
  std::string signal_type{}, signal_body{};
  std::vector<group_id> shards{};  // The node that gets the query must lead these.

  [[nodiscard]] static run_query read(const boost::json::object& given);
  [[nodiscard]] boost::json::object json() const;
};

struct found_runs {
  std::map<std::string, boost::json::value> runs{};  // The keys are positions.
  std::optional<std::string> next{};                 // It is nullopt if no match is left.
  std::uint64_t count = 0, examined = 0;

  [[nodiscard]] static found_runs read(const boost::json::value& given);
  [[nodiscard]] boost::json::object json() const;
  // Adds the result for other shards. It keeps only the runs before which no shard can have further matches.
  void merge(found_runs other, std::size_t page_size);
};

[[nodiscard]] std::string position_text(std::string_view position);
[[nodiscard]] std::string read_position(std::string_view text);
// A cursor is a position together with its order.
[[nodiscard]] std::string cursor_text(run_order order, const std::string& position);
[[nodiscard]] std::string read_cursor(run_order order, std::string_view text);

// Returns an empty object if the field is missing.
[[nodiscard]] const boost::json::object& read_object(const control::argument_reader& given,
                                                     std::string_view name);

}  // namespace posthorn::search
