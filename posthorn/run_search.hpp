// Finds the runs of a workflow by their attributes, states and times, and acts on all that match:
//
//   const posthorn::run_filter failed{.workflow = "order", .attributes = {{"customer", "7"}}, .states = {"failed"}};
//   auto page = posthorn::run_search{node}.page(failed);
//   auto job = posthorn::run_jobs{node}.retry(failed);
//
// Ownership   both classes are values that must not outlive their node, test node or test cluster.
// Threads     any but an actor's, because the calls block.
// Errors      `overloaded` while a shard has no leader or the index is being built; otherwise `refused`.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "posthorn/turn.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// A run must meet all of these conditions.
struct run_filter {
  std::string workflow{};                           // The name of the kind is required.
  std::map<std::string, std::string> attributes{};  // The run has all of these values.
  std::vector<std::string> states{};  // The run has one of these, such as "failed". Empty allows all.
  std::optional<std::chrono::system_clock::time_point> started_from{};    // The run started then or later.
  std::optional<std::chrono::system_clock::time_point> started_before{};  // The run started earlier.
  std::optional<std::chrono::system_clock::time_point> ended_from{};      // The run ended then or later.
  std::optional<std::chrono::system_clock::time_point> ended_before{};    // The run ended earlier.
};

// A search returns this for each run.
struct run_summary {
  std::string name;                                               // It is "kind/id".
  std::string state;                                              // A stopped run is "running".
  std::chrono::system_clock::time_point started_at;               // A retry does not change it.
  std::optional<std::chrono::system_clock::time_point> ended_at;  // It is nullopt for an open run.
  std::map<std::string, std::string> attributes;                  // These are all attributes of the run.
};

// A page may be short although another one follows.
struct run_page {
  std::vector<run_summary>
      runs;                    // The newest start is first, or the newest end if the filter limits the end.
  std::string next;            // It is the `after` of the next page, or empty on the last one.
  std::uint64_t examined = 0;  // The search has read this many rows of the index.
};

// A count ends after about 100,000 rows of the index.
struct run_count {
  std::uint64_t count = 0;  // At least this many runs match.
  bool is_exact = true;     // It is false if the count has ended early.
};

// These options apply to a new job.
struct job_options {
  std::string id{};      // Repeating a call with its id returns the same job. The node fills in an empty one.
  std::string reason{};  // Cancelled and terminated runs record it.
};

// This is the progress of a job.
struct job_report {
  // These runs have refused the request, or have not replied, for one reason.
  struct refusal_group {
    std::string reason;             // Most reasons come from the runs.
    std::uint64_t count = 0;        // It includes the runs that are not named.
    std::vector<std::string> runs;  // These are the first five.
  };

  std::string id;                                    // It names the job in later calls.
  std::string action;                                // It is cancel, terminate, retry or signal.
  std::string workflow;                              // All runs belong to this kind.
  std::string state;                                 // It is counting, running, done, stopped or failed.
  std::string problem;                               // It says why the job waits or has failed.
  std::uint64_t matched = 0;                         // The job has listed this many runs.
  std::uint64_t done = 0;                            // These have accepted the request.
  std::uint64_t refused = 0;                         // These have refused it.
  std::uint64_t unanswered = 0;                      // These have not replied in time, and keep it.
  std::vector<refusal_group> refusals;               // A list of jobs leaves them out.
  std::chrono::system_clock::time_point created_at;  // Runs that start later are not matched.
  std::optional<std::chrono::system_clock::time_point> ended_at;  // The numbers are final once it is set.
};

// A list of jobs has pages.
struct job_page {
  std::vector<job_report> jobs;  // The newest is first.
  std::string next;              // It is the `after` of the next page, or empty on the last one.
};

namespace detail {
using search_calls = std::function<result<std::string>(std::string_view, std::string_view)>;
template <class Node>
concept has_search_calls = requires(Node& of) {
  of.control("", "");
};
}  // namespace detail

// Searches the runs of a workflow in all of its shards.
class run_search {
public:
  // `of` is a node, a test node or a test cluster.
  template <detail::has_search_calls Node>
  explicit run_search(Node& of) : call_{[&of](auto name, auto json) { return of.control(name, json); }} {}

  // Returns up to `count_max` runs, which may be 1 to 1,000.
  [[nodiscard]] result<run_page> page(const run_filter& filter, std::size_t count_max = 100,
                                      std::string_view after = "") const;
  // Counts the runs without reading them.
  [[nodiscard]] result<run_count> count(const run_filter& filter) const;

private:
  detail::search_calls call_;
};

// Creates and follows jobs. A job sends one request to each matching run. Its creation returns when it is durable.
class run_jobs {
public:
  // `of` is a node, a test node or a test cluster.
  template <detail::has_search_calls Node>
  explicit run_jobs(Node& of) : call_{[&of](auto name, auto json) { return of.control(name, json); }} {}

  // Cancels the runs, which then clean up and compensate.
  [[nodiscard]] result<job_report> cancel(const run_filter& filter, const job_options& options = {}) const;
  // Ends the runs without their compensations.
  [[nodiscard]] result<job_report> terminate(const run_filter& filter, const job_options& options = {}) const;
  // Continues the runs that have failed or stopped.
  [[nodiscard]] result<job_report> retry(const run_filter& filter, const job_options& options = {}) const;
  // Sends the same signal to each run.
  template <class Message, class Fill = detail::no_fields>
  [[nodiscard]] result<job_report> signal(const run_filter& filter, Fill&& fill = {},
                                          const job_options& options = {}) const {
    return detail::with_message<Message>(fill, [&](const typed_message& m) {
      return signal_flat(filter, capnp::Schema::from<Message>(), m, options);
    });
  }

  // Returns the progress of a job.
  [[nodiscard]] result<job_report> get(std::string_view id) const;
  // The job sends no further requests.
  [[nodiscard]] result<job_report> stop(std::string_view id) const;
  // Lists the open jobs, and those that ended in the last seven days.
  [[nodiscard]] result<job_page> list(std::size_t count_max = 100, std::string_view after = "") const;

private:
  [[nodiscard]] result<job_report> signal_flat(const run_filter& filter, capnp::StructSchema schema,
                                               const typed_message& message,
                                               const job_options& options) const;

  detail::search_calls call_;
};

}  // namespace posthorn
