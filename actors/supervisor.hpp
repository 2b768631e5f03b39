// A supervisor starts, watches, restarts and stops its children.
//
// actors/supervisor_state.hpp decides what happens to them; this class makes it happen to real actors. All supervisors
// of a node, with their children, are its tree. Each actor of the tree has a path, which is made of the names on the way, such
// as /vhosts/%2F/queues/orders.
//
// A supervisor outlives its own actor, like the other actors of the node: when the actor is killed, its parent starts
// another, which finds the children as they are. So no child ends because its supervisor was killed; this differs from
// Erlang, where children are linked to their supervisor.
//
// Owns      its children, by strong handles, and how to start them again.
// Threads   everything here may be called from any thread; starters and stoppers run in the supervisor's actor.
// Errors    a wrong specification is an error at once. A starter throws when it cannot start its child.
#pragma once

#include "actors/supervisor_state.hpp"
#include "actors/worker.hpp"

#include <caf/actor.hpp>
#include <caf/actor_system.hpp>

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <variant>
#include <vector>

namespace posthorn {

class supervisor;

// A supervisor that has less than half of its restarts left.
struct low_restarts {
  std::string path;    // of the supervisor
  std::string reason;  // how many are left, and which child used the last one
};

// A child as a program gives it: its rules, and how it is started and stopped.
struct child_definition {
  child_spec spec;             // its name and its rules
  std::string kind = "actor";  // "queue", "connection", …
  // Starts it and gives its handle. A null handle means that there is nothing to run (any more), which is no failure.
  std::function<caf::actor()> start;
  // Asks it to end. Without this function, it gets an exit message with the reason `user_shutdown`.
  std::function<void(const caf::actor&)> stop;
  // Tells how busy it is; called by any thread. Without this function, nobody knows.
  std::function<actor_figures()> figures;
  // True: it has done useful work since this was asked last, so that earlier failures do not count for its budget. Asked when
  // it has failed. Without this function, all of them count.
  std::function<bool()> has_worked;
  // Tells whether a child that is added to a dynamic supervisor has anything to do. As long as it has not, it sleeps: it is
  // listed, but has no actor, and `wake` asks again. Called by any thread, must not wait. Without this function, the child
  // starts when it is added.
  std::function<bool()> is_wanted;
  // If this is set, the child is this supervisor, and `start` and `stop` are not used.
  std::shared_ptr<supervisor> as_supervisor;
  // True: it has started only when `supervisor::started` says so, and its `start_deadline` runs until then.
  bool reports_start = false;
};

// An event of an actor of the tree.
struct supervision_event {
  std::int64_t at = 0;                    // milliseconds since 1970
  std::string path;                       // the actor's, from the root
  supervisor_effects::event_kind kind{};  // started, failed, …
  failure why;                            // empty when nothing has failed
  std::uint32_t restarts = 0;             // how often it has started again by now
  bool of_dynamic = false;                // true: it is one of many children of a dynamic supervisor
};

// One actor of the tree, as an operator sees it.
struct actor_report {
  std::string path;                          // from the root
  std::string kind;                          // "queue", "connection", …
  bool is_supervisor = false;                // true: the last four fields are set
  child_state state = child_state::waiting;  // running, backing off, …
  std::uint32_t restarts = 0;  // how often it has started again after a failure, its own or a sibling's
  std::optional<failure> last_failure;   // none: it never failed
  std::int64_t failed_at = 0;            // when last_failure happened, in milliseconds since 1970
  std::int64_t since = 0;                // when it came into this state, in milliseconds since 1970
  std::optional<actor_figures> figures;  // mailbox and processing time; none: nobody knows
  child_spec rules;                      // with an empty name
  strategy how{};                        // how a supervisor treats the other children when one fails
  restart_intensity intensity;           // its limit of restarts
  std::size_t children = 0;              // how many there are now
  auto_shutdown shutdown_when{};         // whether it ends with its significant children
  std::uint32_t slot = 0;                // its number among its siblings: kept for life, then given again
  // The child backs off until then, in milliseconds since 1970; 0: it waits for no try.
  std::int64_t next_try_at = 0;
  // A supervisor has the restarts left that its intensity still allows. Others have those of their budget or, without one, of their
  // supervisor.
  std::uint32_t restarts_left = 0;
};

// A child as a picture of many shows it.
struct child_glance {
  std::uint32_t slot = 0;      // its number among its siblings
  child_state state{};         // running, backing off, …
  bool is_supervisor = false;  // it has children of its own
  std::uint32_t restarts = 0;  // how often it has started again after a failure
  std::int64_t failed_at = 0;  // in milliseconds since 1970; 0: it never failed
  std::uint64_t waiting = 0;   // messages in its mailbox
  std::uint64_t handled = 0;   // messages since the node started
  std::string name;            // of supervisors, of who is down or has failed lately, and where there are few
};

// A supervisor as a picture of many shows it.
struct group_glance {
  std::string path;                 // from the root
  strategy how{};                   // whom the failure of one child concerns
  restart_intensity intensity;      // its limit of restarts
  std::uint32_t restarts_left = 0;  // of that limit
  std::size_t slots = 0;            // one more than the highest slot that a child has
  std::size_t children = 0;         // how many there are now
};

// The name as one part of a path: '/', '%' and characters that a terminal would not show become %XX.
[[nodiscard]] std::string path_part(std::string_view name);
// Returns true if `path_part` leaves the name as it is.
[[nodiscard]] bool is_path_part(std::string_view name) noexcept;

class supervisor : public std::enable_shared_from_this<supervisor> {
public:
  // Called for each event, in the supervisor's actor.
  using event_sink = std::function<void(const supervision_event&)>;

  // The children come in `children`; those of `spec` are ignored.
  static result<std::shared_ptr<supervisor>> make(caf::actor_system& system, supervisor_spec spec,
                                                  std::vector<child_definition> children, event_sink sink);
  supervisor(const supervisor&) = delete;
  supervisor& operator=(const supervisor&) = delete;

  // As the root of the tree: starts everything. `on_finished` is called once, when it gives up or was shut down.
  void start_as_root(std::function<void(const failure&)> on_finished);
  // Waits until a root has started. An error says why it could not.
  result<void> wait_until_started();
  // Stops everything below, in reverse order of its start.
  void shut_down();
  // False: it was not finished after so long.
  bool wait_until_finished(std::chrono::milliseconds timeout);

  // Starts one more child, soon. If a child of the same name is just ending, the new one waits for that.
  void add(child_definition child);
  // Looks after one more child, which runs already.
  void adopt(child_definition child, const caf::actor& running);

  // Ends a child, soon, and forgets it: one of its name may be added again. Nothing happens if there is none.
  void remove(const std::string& name);

  // Somebody has work for a child that sleeps: its `is_wanted` says so by now.
  void wake(const std::string& name);

  // In this mode, the children that start in a row wake the scheduler's threads together, and those that end normally in a
  // row wake the supervisor once. It is for the actors of one kind whose handlers never block (deferred_wakeups.hpp).
  void set_batching(bool is_on) noexcept { is_batching_ = is_on; }

  // A child that reports its start has started.
  void started(const std::string& name);

  // `kill`, `restart` and all below take a path that is relative to this supervisor: "/vhosts/%2F/queues/orders" from the
  // root. `unreachable`: nothing has this path.

  // Kills the actor. One that sleeps is started before.
  result<void> kill(std::string_view path);
  // Asks the actor to end, and starts it again; it also starts one that sleeps or has failed for good.
  result<void> restart(std::string_view path);
  // One actor as it stands now.
  [[nodiscard]] result<actor_report> show(std::string_view path) const;
  // Calls `visit` for everything below `path`, parents before children, in the order in which they start; not more
  // than `count_max` children of any one supervisor.
  result<void> walk(std::string_view path, std::size_t count_max,
                    const std::function<void(const actor_report&)>& visit) const;
  // The supervisor at `path` and, in the order of their slots, its children. Where there are `named_max` or fewer, all have their
  // names. Costs a fraction of `walk`, and keeps nobody waiting: the lock is taken for some children at a time.
  [[nodiscard]] result<group_glance> glance(std::string_view path, std::size_t named_max,
                                            const std::function<void(const child_glance&)>& visit) const;
  // Adds an entry for each supervisor from here down that has less than half of its restarts left.
  void find_low_restarts(std::vector<low_restarts>& out) const;
  // The actor of a path now; null when it does not run.
  [[nodiscard]] caf::actor find(std::string_view path) const;
  // From the root: "/", or "/vhosts/%2F".
  [[nodiscard]] const std::string& path() const noexcept { return path_; }

private:
  // A child, and what is to happen to it as soon as it can.
  struct child_record {
    child_definition definition;
    caf::actor handle;
    std::uint64_t incarnation = 0;
    bool overrun_told = false;    // of the handler that it runs now; then its name is in overrunning_
    bool restart_wanted = false;  // when it has ended
    bool kill_wanted = false;     // when it has an actor
    bool start_waits = false;     // until its predecessor has ended
    bool removal_wanted = false;  // when it has ended
  };

  // Any thread tells a supervisor something by a note. Its actor works on one note after the other.
  struct begin_note {};
  struct started_note {
    std::string name;
  };
  struct start_failed_note {
    std::string name;
    failure why;
  };
  struct ended_note {
    std::string name;
    std::uint64_t incarnation = 0;
    failure why;
  };
  struct add_note {
    add_note(child_definition child, caf::actor running);
    std::unique_ptr<child_record> record;  // is on the heap, so that all notes stay small
  };
  struct remove_note {
    std::string name;
  };
  struct wake_note {
    std::string name;
  };
  struct restart_note {
    std::string name;
  };
  struct overran_note {
    std::string name;
    std::chrono::milliseconds took{0};
    std::string with;  // the type of its message; empty: unknown
  };
  struct shut_down_note {};
  using note = std::variant<begin_note, started_note, start_failed_note, ended_note, add_note, remove_note,
                            wake_note, restart_note, overran_note, shut_down_note>;
  class shell;
  using time_point = supervisor_state::time_point;

  supervisor(caf::actor_system& system, supervisor_spec spec, std::vector<child_definition> children,
             event_sink sink);

  void tell(note n);
  void tell_of_end(ended_note ended);
  // The caller holds the lock.
  void wake_actor();
  // Makes the actor, which finds everything as it is; after the supervisor has finished, it begins anew.
  caf::actor start_actor(const std::shared_ptr<supervisor>& parent, const std::string& name);
  void begin_anew(std::vector<caf::actor>& dropped);
  void become_root_actor();
  void set_path(const std::string& path);
  // The path of the child of this name.
  [[nodiscard]] std::string path_of(const std::string& name) const;
  void kill_everything();
  // The wall clock, in milliseconds since 1970; in a simulation, the virtual one.
  [[nodiscard]] std::int64_t date() const;
  [[nodiscard]] std::int64_t date_of(time_point at) const;

  // In the actor: takes notes and deadlines one by one, and carries out what follows from each.
  void work(const std::function<void(std::chrono::milliseconds)>& wake_after,
            const std::function<void(const failure&)>& quit);

  // In the actor and under the lock: decides what follows from a note (supervisor.cpp).
  void on(const begin_note& begin, time_point now, supervisor_effects& fx);
  void on(const started_note& started, time_point now, supervisor_effects& fx);
  void on(start_failed_note& failed, time_point now, supervisor_effects& fx);
  void on(ended_note& ended, time_point now, supervisor_effects& fx);
  void on(add_note& add, time_point now, supervisor_effects& fx);
  void on(const remove_note& leaves, time_point now, supervisor_effects& fx);
  void on(const wake_note& wake, time_point now, supervisor_effects& fx);
  void on(const restart_note& restart, time_point now, supervisor_effects& fx);
  void on(const overran_note& overran, time_point now, supervisor_effects& fx);
  void on(const shut_down_note& shut_down, time_point now, supervisor_effects& fx);
  void start_after_end(const std::string& name, time_point now, supervisor_effects& fx);
  result<void> end_and_add_again(const std::string& name, time_point now, supervisor_effects& fx);
  static void tell_of_failed_start(const std::string& name, const error& why, supervisor_effects& fx);
  [[nodiscard]] bool stands_as(const std::string& name, child_state state) const;
  [[nodiscard]] bool is_in_the_middle(const std::string& name) const;
  [[nodiscard]] bool is_given_up(const std::string& name) const;

  // In the actor and without the lock: does what was decided (supervisor_effects.cpp).
  void carry_out(supervisor_effects& fx, const std::function<void(const failure&)>& quit);
  void start_child(const std::string& name);
  void stop_child(const std::string& name, bool by_force);
  void finish(const failure& why, const std::function<void(const failure&)>& quit);
  void revive(const std::string& name);
  void forget_ended_children();
  void watch(const caf::actor& handle, const std::string& name, std::uint64_t incarnation);
  void report_start();
  void report(const supervision_event& event) const noexcept;
  // The supervisor was started, and has not finished, whether it has an actor or not.
  [[nodiscard]] bool has_children_to_stop() const;

  // Handlers that run too long (supervisor_overruns.cpp). No handler of the node has run for longer than `longest`.
  void look_for_overruns(std::chrono::nanoseconds longest);
  void know(const child_definition& child);
  void forget_ended_overruns();
  void find_overruns();

  // For operators (supervisor_tree.cpp).
  [[nodiscard]] actor_report report_on(const child_status& status, const child_record* its) const;
  [[nodiscard]] actor_report report_on_itself() const;
  // The supervisor that has the child, and the child's name. An empty name means the supervisor itself.
  struct location {
    std::shared_ptr<const supervisor> within;
    std::string name;
  };
  [[nodiscard]] result<location> resolve(std::string_view path) const;
  // The supervisor at the path itself; null: what stands there is none.
  [[nodiscard]] result<std::shared_ptr<const supervisor>> resolve_group(std::string_view path) const;

  // Fixed after construction, but for the path, which is set when its parent starts it.
  caf::actor_system& system_;
  const bool is_simulated_;  // The node is a test's, and runs in virtual time.
  supervisor_spec spec_;
  event_sink sink_;
  std::string path_ = "/";

  std::atomic<bool> is_batching_{false};

  mutable std::mutex mutex_;  // guards all that follows; never held while anything foreign is called
  std::optional<supervisor_state> core_;
  std::unordered_map<std::string, std::unique_ptr<child_record>> children_;  // changed in the actor only
  // These children wait, by name, until others that still have their names have ended.
  std::unordered_map<std::string, std::deque<add_note>> waiting_for_end_;
  std::deque<note> notes_;
  std::deque<note> refused_;  // notes to add or remove children that are told again when the core can do it

  // These were decided and are not carried out yet.
  std::vector<std::pair<std::string, caf::actor>> adopted_;  // to be watched
  std::vector<std::string> ended_;                           // children that the core may have forgotten
  std::vector<std::string> to_revive_;                       // supervisors that need another actor
  std::vector<std::shared_ptr<supervisor>> orphaned_;        // supervisors without an actor, to be killed
  std::vector<caf::actor> dropped_;  // handles that are given up when nobody holds the lock

  std::chrono::milliseconds shortest_limit_{0};  // for a handler of any child; 0: none has one
  std::vector<std::string> overrunning_;         // children whose long handlers were told of
  std::set<std::weak_ptr<supervisor>, std::owner_less<>> below_;  // supervisors; some may be gone

  caf::actor actor_;
  std::weak_ptr<supervisor> parent_;
  std::string name_;
  bool woken_ = false, starting_ = false, finished_ = false, is_root_ = false;
  failure finished_with_;
  std::function<void(const failure&)> on_finished_;
  std::condition_variable start_decided_;
};

}  // namespace posthorn
