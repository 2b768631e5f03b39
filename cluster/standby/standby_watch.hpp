// Measures how far the standbys of a cluster lag, and judges whether this node may be promoted (docs/standby.md).
//
// A standby asks every other member ten times a second how much is committed, and tells it in the same frame how much it has. An
// answer is newer than its question, so the question's time is a mark (recovery_point.hpp) that needs no common clock. Other
// members only answer.
//
// A member of the main site that finds a standby in another cluster tells the other members, and notes it in a file, so
// that the whole site stays fenced until the standby is forgotten.
//
// Threads   the cluster's, unless a function says otherwise.
#pragma once

#include "cluster/groups/journal_groups.hpp"
#include "cluster/schema/shared_schema.hpp"
#include "cluster/standby/recovery_point.hpp"

#include <filesystem>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

struct standby_lag {
  std::optional<std::uint64_t> entries{};  // nothing: the standby has not told this node since its start
  // The standby has all that was committed so long ago. Nothing: it has not told, or it has no whole copy.
  std::optional<std::chrono::milliseconds> age{};
  bool is_promoted = false;  // it was seen in another cluster
};

// A node that may be promoted has this.
struct promotion_verdict {
  standby_lag lag{};
  bool has_caught_up = false;            // it has all that was committed before the order
  std::vector<group_id> empty_groups{};  // it has no whole copy of these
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

  // It is made before the cluster's thread starts, and reads a file.
  explicit standby_watch(parts with);
  standby_watch(const standby_watch&) = delete;
  standby_watch& operator=(const standby_watch&) = delete;

  // The broker runs until the cluster's thread has stopped.
  void serve(broker& running);
  // `told` is called again and again once another standby of this site is the founder of a cluster, with its address.
  void on_site_promoted(std::function<void(const std::string&)> told) { on_site_promoted_ = std::move(told); }
  // Answers within ten seconds. It changes nothing.
  void judge_promotion(bool is_forced, verdict_taker done);

  // Any thread may call the following.
  [[nodiscard]] bool is_standby() const;
  [[nodiscard]] standby_lag lag_of(node_number standby) const;
  // Returns the name of a promoted standby, or nullopt if there is none or this node is a standby itself.
  [[nodiscard]] std::optional<std::string> promoted_standby() const;
  void note_promotion(promotion_figures figures);
  // Nothing: this process has promoted no node.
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
  void answer(node_number to, std::int64_t asked_at);
  void ask(node_number whom, const report& own);
  report measure();
  const std::set<group_id>& unused_groups();
  void keep(time point);
  void judge(bool is_forced, time ordered_at, const verdict_taker& done);
  [[nodiscard]] bool hears_majority() const;

  parts with_;
  broker* broker_ = nullptr;
  std::function<void(const std::string&)> on_site_promoted_;
  std::string promoted_address_;

  recovery_point point_;
  std::set<group_id> defined_, unused_;
  std::optional<std::uint64_t> unused_at_;  // `unused_` holds for this index of the schema
  // A member's clock is ahead of this one by so much at least.
  std::map<node_number, time> clocks_ahead_;
  time kept_ = time::min();

  mutable std::mutex mutex_;  // is held to change the three below, and by other threads to read them
  std::map<node_number, report> reports_;
  std::uint64_t schema_committed_ = 0;
  std::optional<promotion_figures> promotion_;
};

}  // namespace posthorn::cluster
