// The progress of a job, which sends one request to each run that matches a search.
//
//   counting --the search has ended--> running --every run has an outcome--> done
//
// A job can also be stopped, or fail, in either phase. It has ended once no request is open after that.
//
// Threads   a plain value.
#pragma once

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <bitset>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace posthorn::search {

enum class job_state : std::uint8_t { counting, running, done, stopped, failed };
[[nodiscard]] std::string_view name_of(job_state state);

struct job_record {
  // The matching runs are stored and sent in batches.
  static constexpr std::size_t batch_size = 32, open_requests_max = 256;
  // The timeout of a request is counted in ticks, so that it does not pass while the node is down.
  static constexpr std::uint64_t ticks_max = 12;

  struct open_batch {
    std::bitset<batch_size> waiting{};
    std::uint64_t tick_count = 0;
  };
  struct refusal_group {
    std::uint64_t count = 0;
    std::vector<std::string> first_runs{};
  };

  // These fields never change.
  std::string id{}, account{}, digest{};
  std::string token{};               // It is random, and part of every message to the job.
  boost::json::object definition{};  // Reports begin with these fields.
  std::uint64_t number = 0;          // A later job has a higher one.
  std::int64_t created_at = 0;

  job_state state = job_state::counting;
  std::string position{}, problem{};  // The search continues at this position.
  std::uint64_t batch_count = 0, sent_batch_count = 0, matched = 0, done = 0, refused = 0, unanswered = 0;
  std::map<std::uint64_t, open_batch> open{};
  std::map<std::string, refusal_group> refusals{};
  std::int64_t ended_at = 0;

  [[nodiscard]] static job_record read(const boost::json::value& stored);
  [[nodiscard]] boost::json::object stored() const;
  [[nodiscard]] boost::json::object report() const;
  [[nodiscard]] std::string workflow() const;

  [[nodiscard]] bool is_active() const noexcept { return state <= job_state::running; }
  [[nodiscard]] bool may_send_batch() const;
  // Returns false if the request was not open.
  bool close_request(std::uint64_t batch, std::size_t index);
  // Lists the run under this reason. The caller counts it.
  void note_reason(const std::string& run, std::string reason);
};

}  // namespace posthorn::search
