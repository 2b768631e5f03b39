// Measures how far the standbys of a cluster lag, and judges whether this node may be promoted
// (docs/operating/standby.md).
//
// Ten times a second, a standby asks every other member for its commit indices, and reports its own indices
// in the same frame. A response is newer than its request, so the time of the request is a mark
// (recovery_point.hpp) that needs no common clock. Other members only respond.
//
// A member of the main site that finds a standby in another cluster notifies the other members and records it
// in a file, so that the whole site stays fenced until the standby is forgotten.
//
// Threads   the cluster's, unless a function says otherwise.
#pragma once

#include "cluster/groups/journal_groups.hpp"
#include "cluster/schema/shared_schema.hpp"
#include "cluster/standby/causal_cut.hpp"
#include "cluster/standby/recovery_point.hpp"

#include <filesystem>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

class ack_barrier;

struct standby_lag {
  std::optional<std::uint64_t> entries{};  // nullopt if the standby has not reported since this node started
  // The standby has everything that was committed this long ago. nullopt if it has not reported, or has no
  // full copy.
  std::optional<std::chrono::milliseconds> age{};
  bool is_promoted = false;  // it was seen in another cluster
};

// The result of `judge_promotion` for a node that may be promoted.
struct promotion_verdict {
  standby_lag lag{};
  bool has_caught_up = false;            // it has everything that was committed before the command
  std::vector<group_id> empty_groups{};  // groups of which it has no full copy
};

struct promotion_figures {
  std::chrono::milliseconds took{0};
  std::optional<std::chrono::milliseconds> lag{};
};

class standby_watch {
public:
  using time = std::chrono::milliseconds;
  using verdict_taker = std::function<void(const result<promotion_verdict>&)>;
  struct parts {
    links& network;
    schema_group& group;
    shared_schema& schema;
    journal_groups& groups;
    std::filesystem::path data_directory;
    std::int64_t date = 0;  // now, in milliseconds since 1970
    logger log;
  };

  // Construct it before the cluster thread starts. It reads a file.
  explicit standby_watch(parts with);
  standby_watch(const standby_watch&) = delete;
  standby_watch& operator=(const standby_watch&) = delete;

  // The broker must keep running until the cluster thread has stopped.
  void serve(broker& running);
  // Once another standby of this site has founded a cluster, `told` is called repeatedly with its address.
  void on_site_promoted(std::function<void(const std::string&)> told) { on_site_promoted_ = std::move(told); }
  // Calls `done` within ten seconds. It changes nothing.
  void judge_promotion(bool is_forced, verdict_taker done);
  // Returns true if this standby must not apply the change yet (causal_cut.hpp).
  [[nodiscard]] bool awaits_causes(group_id group, const change_ptr& change);

  // Any thread may call the following.
  [[nodiscard]] bool is_standby() const;
  [[nodiscard]] standby_lag lag_of(node_number standby) const;
  // Returns the name of a promoted standby, or nullopt if there is none or this node is a standby itself.
  [[nodiscard]] std::optional<std::string> promoted_standby() const;
  void note_promotion(promotion_figures figures);
  // Returns nullopt if this process has not promoted the node.
  [[nodiscard]] std::optional<promotion_figures> promotion() const;

private:
  using positions = std::map<group_id, std::uint64_t>;
  struct report {
    std::optional<positions> held{};
    std::optional<time> point{};
    bool is_promoted = false;
  };

  void on_frame(node_number from, const frame& what);
  void on_parted(node_number who, const std::string& address);
  void on_promoted(node_number who);
  void announce_promoted(node_number to) const;
  void keep_promoted() const;
  [[nodiscard]] std::vector<member> promoted_standbys() const;
  void on_tick();
  void answer(node_number to, std::int64_t asked_at, std::uint64_t barrier);
  void ask(node_number whom, const report& own);
  report measure();
  [[nodiscard]] bool lacks_causes(const std::optional<log_stamp>& stamp, std::uint64_t metadata_index);
  const std::set<group_id>& unused_groups();
  void keep(time point);
  void judge(bool is_forced, time ordered_at, const verdict_taker& done);
  [[nodiscard]] bool is_after_barrier(time point, time ordered_at) const;
  [[nodiscard]] bool hears_majority() const;

  parts with_;
  broker* broker_ = nullptr;
  std::function<void(const std::string&)> on_site_promoted_;
  std::string promoted_address_;

  recovery_point point_;
  std::set<group_id> defined_, unused_;
  std::optional<std::uint64_t> unused_at_;  // the metadata index for which `unused_` is valid
  // For each member, a lower bound on how far its clock is ahead of this node's.
  std::map<node_number, time> clocks_ahead_;
  time kept_ = time::min();

  std::map<node_number, std::shared_ptr<ack_barrier>> barriers_;  // on the main site, one for each standby
  std::uint64_t barrier_ = 0;  // on a standby; 0 unless a planned switchover waits
  std::map<node_number, time> barrier_passed_at_;

  mutable std::mutex mutex_;  // is held to change the three below, and by other threads to read them
  std::map<node_number, report> reports_;
  std::uint64_t schema_committed_ = 0;
  std::optional<promotion_figures> promotion_;
};

}  // namespace posthorn::cluster
