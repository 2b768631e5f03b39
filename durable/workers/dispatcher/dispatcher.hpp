// Holds the tasks of this node's actors, and chooses a worker in the cluster for each.
//
// A task claims credit at the best worker. If that is busy, the claim stays there, and the task may claim at another.
// The first permit wins, so a task never waits for one worker while another is idle.
// If the worker has a direct connection to this node, the claim uses the loan of that as long as it lasts.
//
//   queued --claim--> asking --permit--> started --last event--> over
//     ^----busy--------'                 Without its lease, a task is `unleased` instead of asking or starting.
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include <set>
#include <unordered_map>

#include "durable/workers/dispatcher/release_table.hpp"
#include "durable/workers/dispatcher/worker_pool.hpp"

namespace posthorn::workers {

// Describes tasks that no worker has started.
struct waiting_report {
  std::string service{}, kind{}, release{};
  std::uint64_t version_min = 0;
  std::size_t tasks = 0;
  std::int64_t since = 0;
  enum class cause : std::uint8_t { credit, no_worker, old_version } waits_for = cause::credit;
  std::int64_t oldest_at = never_due;  // The oldest queued task was submitted at this `hub_effects::now`.
};

class dispatcher {
public:
  dispatcher(hub_effects& out, release_table& releases, worker_pool& pool)
      : out_{out}, releases_{releases}, pool_{pool} {}

  // See `task_router`.
  void submit(grant_id grant, task_spec spec, item content, std::shared_ptr<task_owner> owner);
  void answer(grant_id grant, item value);
  void abort(grant_id grant);
  void finish(grant_id grant);
  void drop_execution(worker_id at, grant_id grant, std::string_view run);

  // Takes the messages of a `worker_pool`.
  void on_message(node_number from, hub_message message);
  void on_node_lost(node_number node);
  void on_lease(grant_id grant);
  void on_releases_changed();
  void on_time();
  [[nodiscard]] std::int64_t next_due() const;
  // Sends the claims that the other functions have made possible.
  void send_claims();

  [[nodiscard]] bool has_workers(std::string_view service, std::string_view release) const;
  // Returns the offer and the home of another node's worker. The offer is null unless this is its key.
  [[nodiscard]] std::pair<const worker_offer*, node_number> find_offer(worker_id id,
                                                                       std::string_view key) const;
  [[nodiscard]] std::vector<waiting_report> waiting() const;
  // Unless it is null, it reports the actors that sleep until a worker has credit. It sets neither `release` nor `waits_for`.
  std::function<std::vector<waiting_report>()> sleeping;

private:
  struct task;
  struct channel;
  struct worker {
    worker_id id = 0;
    node_number node{};
    worker_offer offer{};
    std::map<std::uint64_t, task*> claims{};  // by ticket
  };
  enum claim_phase : std::uint8_t { unanswered, busy, running, spent };
  // A worker that has the kind of a channel.
  struct candidate {
    worker* at = nullptr;
    std::uint32_t kind = 0;
    std::array<std::size_t, 4> claims{};  // by `claim_phase`
    std::uint64_t last_ticket = 0;
  };
  struct claim {
    candidate* on = nullptr;
    std::uint64_t ticket = 0;
    claim_phase is = unanswered;
    bool is_direct = false;  // This node's pool has it, and not the worker's home.
  };
  // The unstarted tasks of a channel that can use the same workers.
  struct backlog {
    std::size_t count = 0;
    std::int64_t since = 0;
    std::map<std::pair<std::uint64_t, std::uint64_t>, task*> queued{};  // by rank and number
  };
  // The tasks of one kind with the same lane and isolation.
  struct channel {
    std::map<std::tuple<std::string, std::uint64_t>, backlog, std::less<>>
        backlogs{};  // by release and version
    std::map<worker_id, candidate> candidates{};
    std::size_t task_count = 0;
    bool is_dirty = false;
  };
  struct task {
    enum class phase : std::uint8_t { queued, asking, unleased, started, over };
    grant_id grant = 0;
    task_spec spec{};
    item content{};
    std::shared_ptr<task_owner> owner{};
    channel* in = nullptr;
    backlog* among = nullptr;  // null once it has started
    phase is = phase::asking;
    std::uint64_t rank = 0, number = 0;
    std::int64_t submitted_at = 0, slow_at = never_due;
    std::vector<claim> claims{};
  };

  // dispatcher.cpp
  [[nodiscard]] task* find(grant_id grant);
  void enter(task& which, task::phase next);
  void conclude(task& which, task_event::type last);
  void on_answer(task& which, claim& about, hub_message message);
  void on_permit(task& which, claim& about);
  [[nodiscard]] bool check_lease(task& which);
  void set_phase(task& of, claim& which, claim_phase next);
  void release_claim(task& of, std::uint64_t ticket);
  void release_claims(task& of, std::uint64_t except = 0);
  [[nodiscard]] static hub_message message_of(const task& of, const claim& about, hub_verb verb,
                                              item content = {});
  void send(const task& of, const claim& about, hub_verb verb, item content = {});

  // dispatcher_choice.cpp
  void on_offer(node_number from, worker_id id, worker_offer offer);
  void remove_worker(worker& gone);
  void withdraw_from(worker& leaving, bool is_gone);
  [[nodiscard]] channel& channel_of(const task_spec& spec);
  static void add_candidate(channel& to, std::string_view service, std::string_view kind, worker& which);
  [[nodiscard]] static std::int64_t oldest_submission(const backlog& of);
  void mark_dirty(channel& which);
  [[nodiscard]] bool send_next_claim(channel& from);
  [[nodiscard]] candidate* choose(const task& which) const;
  [[nodiscard]] static bool suits(const candidate& which, std::string_view release,
                                  std::uint64_t version_min);
  [[nodiscard]] static bool any_suits(const channel& in, std::string_view release, std::uint64_t version_min);

  hub_effects& out_;
  release_table& releases_;
  worker_pool& pool_;
  std::unordered_map<grant_id, task> tasks_;
  std::map<worker_id, worker> workers_;
  std::map<std::tuple<std::string, std::string, lane, isolation>, channel, std::less<>> channels_;
  std::vector<channel*> dirty_;
  std::set<std::pair<std::int64_t, grant_id>> impatient_;
  // An owner may choose a rank before all others.
  std::uint64_t last_rank_ = std::uint64_t{1} << 32U, last_ticket_ = 0;
};

}  // namespace posthorn::workers
