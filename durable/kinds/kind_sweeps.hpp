// Applies a kind's new indexes and its `forget_after` to the actors that existed before, in the background.
// After a loss of data, it also makes them check their waits (durable/turns/wait_checks.hpp).
//
// Each journal has one record per kind, which lists what holds for all of its actors. A program that lacks an
// index removes it from the record before its first turn, because that turn would not update the index.
//
// It also erases the names of ended runs when their time is over (kept_names.hpp).
//
// An actor whose code fails is passed, listed as a problem, and tried again later.
//
// Threads   any.
#pragma once

#include "broker/interfaces/journal.hpp"
#include "durable/kinds/actor_kind.hpp"

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

struct node_context;
struct problem;

class kind_sweeps {
public:
  explicit kind_sweeps(node_context& node) : node_{node} {}

  // Call it before an actor of the kind wakes in the journal. `lead` is null for the node's own journal.
  void begin(const std::shared_ptr<const actor_kind>& kind, const std::shared_ptr<journal>& lead);
  // Begins the kind's sweeps again if it needs other items now. Call it before an actor gets the new kind.
  void replace(const std::shared_ptr<const actor_kind>& kind, bool is_paused);
  void on_lead_ended(group_id group);
  // Orders the next actors to refresh themselves. Returns false if it has to be called again after a pause.
  // Otherwise `node_context::on_reminders` asks for the next call.
  [[nodiscard]] bool go_on();

  // Examines a page of names for each workflow that is due. Returns the milliseconds until the next call, if one is needed.
  [[nodiscard]] std::optional<std::int64_t> erase_old_names() const;
  // `until` is a date.
  void on_name_kept(const std::string& kind, group_id group, std::int64_t until) const;

  // Returns `unreachable` while the index lacks actors of the group.
  [[nodiscard]] result<void> check_complete(const actor_kind& kind, group_id group,
                                            const std::string& index) const;
  struct coverage {
    bool is_rebuilding = false;       // Some entries are from another version of the kind.
    std::uint64_t omitted_count = 0;  // These actors have failed, so their entries are missing or old.
  };
  // Like `check_complete`, but a list that is being rebuilt can be read.
  [[nodiscard]] result<coverage> coverage_of(const actor_kind& kind, group_id group,
                                             const std::string& index) const;
  void find_problems(std::vector<problem>& out) const;

private:
  struct sweep;
  void step(const std::shared_ptr<sweep>& one);
  void erase_page_of_names(const std::shared_ptr<sweep>& one, std::int64_t date) const;
  void end_pass(const std::shared_ptr<sweep>& one);
  // Does nothing if another sweep has replaced it.
  void write_if_current(const std::shared_ptr<sweep>& one, const std::string& text,
                        std::function<void()> done) const;
  void write(const sweep& one, const std::string& text, std::function<void()> done) const;

  node_context& node_;
  mutable std::mutex mutex_;  // guards the map; a sweep has its own mutex
  std::map<std::pair<group_id, std::string>, std::shared_ptr<sweep>> sweeps_;
};

}  // namespace posthorn
