// Implements broker/interfaces/leader_calls.hpp for a member of a cluster.
//
// A call with `in_backup::fails` makes one journal depend on another. No node receives its request or reply during a
// backup, so whatever a snapshot has received was sent before all snapshots. Both also carry a stamp for standbys.
//
// Threads   the cluster's, except for the functions of `leader_calls`. A call within this node changes no thread.
#pragma once

#include "broker/interfaces/leader_calls.hpp"
#include "cluster/calls/call_frame.hpp"
#include "cluster/links/links.hpp"

#include <list>
#include <map>
#include <mutex>
#include <optional>

namespace posthorn::cluster {

class member_calls final : public leader_calls {
public:
  // Timeouts and changes of leaders are noticed at this interval.
  static constexpr std::chrono::milliseconds check_interval{25};
  // A request is refused if this node has not applied the caller's metadata within this time.
  static constexpr std::chrono::milliseconds metadata_wait_max{3000};

  struct parts {
    links& network;
    std::uint64_t incarnation = 0;
    // These run on the cluster's thread: see cluster/schema/shared_schema.hpp.
    std::function<std::uint64_t()> known_index, followed_index;
    // These run on any thread.
    std::function<node_number()> self;
    std::function<std::optional<node_number>(group_id)> leader_of;
    std::function<bool()> is_in_backup;
    std::function<std::string()> stamp;
    std::function<void(std::string_view)> hear;
  };

  // Construct it before the links serve.
  explicit member_calls(parts with);

  void stop() override;
  [[nodiscard]] bool is_paused() const noexcept override { return with_.is_in_backup(); }
  // Call it whenever `followed_index` has grown.
  void release_early_requests();

private:
  struct open_call {
    call_terms terms;  // Its timeout counts down.
    node_number receiver{};
    responder then;
    std::optional<call_payload> unsent{};
  };
  struct early_request {
    node_number from{};
    call_frame request;
    std::chrono::milliseconds deadline{};
  };

  void start(const call_terms& terms, call_payload request, responder then) override;
  [[nodiscard]] std::optional<node_number> writer_of(journal_key journal) const;
  // Returns the call's number, or 0 after `stop`.
  std::uint64_t add(open_call made);
  [[nodiscard]] std::optional<open_call> remove(std::uint64_t number);
  [[nodiscard]] std::vector<std::uint64_t> calls_to(node_number receiver);
  void send(std::uint64_t number);
  void complete(std::uint64_t number, result<call_payload> reply);
  void fail(std::uint64_t number, const char* why);
  void check();

  void on_frame(node_number from, const frame& what);
  void on_request(node_number from, call_frame request);
  [[nodiscard]] responder responder_for(node_number caller, const call_frame& request);

  const parts with_;
  std::list<early_request> early_;

  std::mutex mutex_;  // It guards the rest. No responder runs or ends under it.
  std::map<std::uint64_t, open_call> open_;
  std::uint64_t last_number_ = 0;
  bool has_timer_ = false, is_closed_ = false;
};

}  // namespace posthorn::cluster
