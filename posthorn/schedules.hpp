// Schedules that start workflows or send messages at the times of a cron expression. See
// docs/services/schedules.md.
//
//   posthorn::schedules all{node};
//   auto made = all.set("invoices", posthorn::schedule{"0 9 L * *", "Europe/Berlin"}.start<shop::Bill>("bill"));
//
// Ownership   `schedules` refers to its node, test node or test cluster.
// Threads     its functions wait, so do not call them in a handler.
// Errors      `refused` with `error_detail::not_found` if there is no such schedule. `overloaded` may be retried.
#pragma once

#include "posthorn/standard.hpp"

#include "base/time_span.hpp"
#include "durable/controls/schedules/schedule_policies.hpp"
#include "posthorn/turn.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// The definition of a schedule. It needs either `start` or `send`.
class schedule {
public:
  // The time zone is a name from the system's database.
  explicit schedule(std::string_view cron, std::string_view time_zone = "UTC");

  // Starts a run of this workflow at each time.
  template <class Input, class Fill = detail::no_fields>
  schedule& start(std::string_view workflow, Fill&& fill = {}) {
    return with_input<Input>(fill).with_text("workflow", workflow);
  }
  // Sends a message to an actor, or a signal to a run, at each time.
  template <class Message, class Fill = detail::no_fields>
  schedule& send(std::string_view to, Fill&& fill = {}) {
    return with_input<Message>(fill).with_text("to", to).with_text("type", detail::name_of<Message>());
  }
  // This text field of the input gets the scheduled time, such as "2030-03-31T09:00:00+02:00".
  schedule& time_field(std::string_view name) { return with_text("time_field", name); }
  // The default is `queue`.
  schedule& overlap(overlap_policy policy);
  // A time counts as missed if it has not fired within `grace`. The default is `latest`.
  schedule& missed(missed_policy policy, time_span grace = std::chrono::minutes{1});
  // Without this call, a new schedule is active, and an existing one stays as it is.
  schedule& paused(bool is_paused = true);

private:
  friend class schedules;

  template <class Message, class Fill>
  schedule& with_input(Fill& fill) {
    detail::with_message<Message>(
        fill, [this](const typed_message& m) { set_input(capnp::Schema::from<Message>(), m); });
    return *this;
  }
  void set_input(capnp::StructSchema schema, const typed_message& input);
  schedule& with_text(const char* field, std::string_view text);

  std::map<std::string, std::string> fields_;  // the values are JSON
};

// One time of a schedule, or consecutive times that did not fire.
struct schedule_firing {
  std::chrono::system_clock::time_point time{};  // the scheduled time, or the last of them
  std::string to{};                              // the run or actor; empty if it did not fire
  std::string outcome{};                         // running, completed, failed, skipped or missed
  std::string reason{};                          // why it failed or was skipped
  std::uint64_t count = 1;                       // the number of times
  bool is_manual = false;                        // it comes from `run_now`
};

// The present state of a schedule.
struct schedule_status {
  std::string name{};                                               // as given to `set`
  std::string cron{};                                               // the expression
  std::string time_zone{};                                          // the name of its zone
  bool is_paused = false;                                           // only `run_now` fires it
  std::vector<std::chrono::system_clock::time_point> next_times{};  // up to five
  std::vector<schedule_firing> recent{};                            // up to 20, the newest first
  std::uint64_t fired = 0;  // the number of firings since its creation
  std::string problem{};    // why it cannot fire; empty if it can
};

// The schedules of a node or its cluster.
class schedules {
public:
  // Takes a `node`, a `test_node` or a `test_cluster`.
  template <class Node>
  requires requires(Node& one) { one.control("", ""); }
  explicit schedules(Node& of)
      : call_{[&of](std::string_view operation, std::string_view arguments) {
          return of.control(operation, arguments);
        }} {}

  // Creates or replaces a schedule. An equal definition changes nothing, so a program may call this at each start.
  [[nodiscard]] result<schedule_status> set(std::string_view name, schedule definition) const;
  // Returns one schedule.
  [[nodiscard]] result<schedule_status> get(std::string_view name) const;
  // Returns all schedules by name, each with only its last firing.
  [[nodiscard]] result<std::vector<schedule_status>> list() const;
  // The times during a pause never fire.
  [[nodiscard]] result<schedule_status> pause(std::string_view name) const;
  // Ends a pause.
  [[nodiscard]] result<schedule_status> resume(std::string_view name) const;
  // Fires at once, whatever the policies say. For 7 days, the same key returns the first firing.
  [[nodiscard]] result<schedule_firing> run_now(std::string_view name, std::string_view key = {}) const;
  // Deletes a schedule. Its runs go on.
  [[nodiscard]] result<void> remove(std::string_view name) const;

private:
  std::function<result<std::string>(std::string_view, std::string_view)> call_;
};

}  // namespace posthorn
