// Advances one job within a turn of the actor of jobs (durable/controls/search/job_actor.hpp).
//
// A job first stores the positions of all matching runs. It then sends each request in the turn that marks it
// as sent, so no crash can repeat or lose one. Its searches run outside of turns, and a tick repeats a lost one.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/controls/core/builtin_feature.hpp"
#include "durable/controls/search/job_record.hpp"

#include <optional>

namespace posthorn::search {

// A job sends itself these messages. Each has its `id` and its `token`.
inline constexpr std::string_view job_tick_type = "tick", job_found_type = "found", job_send_type = "send";
// This map has the `id` of each job, with the newest first.
inline constexpr std::string_view job_list_map = "list";

[[nodiscard]] std::optional<job_record> find_job(const raw_turn& turn, std::string_view id);

class job_turn {
public:
  job_turn(raw_turn& turn, job_record job) : turn_{turn}, node_{turn.context().node}, job_{std::move(job)} {}

  // `task` has the `query`, the `type` and `body` of the request, and the names that are `writable`.
  void on_create(const boost::json::value& task);
  void on_found(const boost::json::value& message);
  void on_reply(std::uint64_t batch, std::size_t index);
  void on_tick();
  void on_stop(const std::string& account);
  // Sends further requests, ends the job if nothing is left, and stores it. The functions above call it.
  void advance();

  [[nodiscard]] const job_record& job() const noexcept { return job_; }

private:
  struct target {
    std::string name;
    std::int64_t started_at = 0;
  };

  void start_search() const;
  void store_batches(const boost::json::array& positions);
  [[nodiscard]] std::vector<target> runs_of(std::uint64_t batch) const;
  // Returns false, and notes the problem, if messages cannot reach the runs now.
  bool check_workflow();
  void send_batch();
  void refuse(const std::string& run, const std::string& reason);
  void expire_requests();
  void end();
  void forget_if_due();

  // The job has a map of its own for its task and its batches.
  [[nodiscard]] boost::json::value read(std::string_view key) const;
  [[nodiscard]] boost::json::object address() const { return {{"id", job_.id}, {"token", job_.token}}; }
  void set_tick(std::chrono::milliseconds after);
  void count_run(const char* outcome) const;
  void report_event(std::string_view event, const std::string& details) const;

  raw_turn& turn_;
  node_context& node_;
  job_record job_;
};

}  // namespace posthorn::search
