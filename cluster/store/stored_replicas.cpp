#include "cluster/store/stored_replicas.hpp"

#include "broker/node_context.hpp"
#include "cluster/store/cluster_executor.hpp"
#include "persist/replicas/kept_content.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/replicas/segment_patch.hpp"

#include <algorithm>
#include <deque>
#include <set>

namespace posthorn::cluster {

namespace {

// The committer runs this.
result<flush_report> flush_and_take_room(node_context& node, const flush_request& request,
                                         std::uint64_t margin) {
  auto& writer = node.store.replicas().writer();
  auto report = writer.flush(request);
  if (!report) return report;
  writer.take_room(margin);
  if (report->lacked_room) node.counters.commit_failures->inc();
  return report;
}

// The committer runs this.
result<patch_progress> run_patch_step(node_context& node, group_id group, segment_patch& patch,
                                      std::string_view received) {
  using phase = patch_progress::phase;
  auto& writer = node.store.replicas().writer();
  const auto stored = writer.snapshot();
  if (!stored) return stored.error();
  switch (patch.step(*stored, node.store.files(), group, received)) {
    case segment_patch::outcome::continues: return patch_progress{phase::checking};
    case segment_patch::outcome::unrepairable: return patch_progress{phase::failed};
    case segment_patch::outcome::intact:
      node.counters.replicas_patched->inc();
      writer.scrub().forget(group);
      return patch_progress{phase::repaired};
    case segment_patch::outcome::needs_bytes: break;
  }
  const auto& [partition, name] = patch.segment();
  return patch_progress{
      phase::needs_bytes, {partition, name.base, name.generation, patch.position()}, patch.failure_count()};
}

result<bool> as_last_step(const result<void>& written) {
  if (!written) return written.error();
  return true;
}

// The committer runs this. Returns true when the group is ready for a copy, and `kept` describes what is left.
result<bool> run_clear_step(replica_writer& writer, group_id group, segment_audit* audit, std::string& kept) {
  const auto has_erased = writer.erase_some_actors(group);
  if (!has_erased) return has_erased.error();
  if (*has_erased) return false;
  if (audit != nullptr) {
    const auto stored = writer.snapshot();
    if (!stored) return stored.error();
    if (audit->step(*stored, group)) return false;
  }
  auto described = writer.begin_copy(group, audit);
  if (!described) return described.error();
  kept = std::move(*described);
  return true;
}

class stored_replicas final : public replica_store {
public:
  stored_replicas(node_context& node, links& network, const replica_store_limits& limits)
      : node_{node},
        network_{network},
        writer_{node.store.replicas().writer()},
        limits_{limits},
        back_{std::make_shared<cluster_executor>(network)},
        relabeling_{node.system.metrics().gauge_singleton(
            "posthorn", "store-shards-relabeling",
            "Split or recovered shards whose actors this store is still relabeling in the background.")} {
    // A small disk has a small reserve, and then less waits for it.
    const auto reserve = node.store.space(false).reserve;
    const auto planned = std::min<std::uint64_t>(limits.waiting_max, 2 * reserve);
    crowded_size_ = planned / 8 * 7;
    margin_ = node.simulated != nullptr ? 0 : 2 * planned;
    if (const auto& why = writer_.scrub().rebuilt_because; !why.empty()) {
      node.log(node_context::severity::error,
               "the store was rebuilt from its intact pages, and its damaged replicas will be restored from "
               "other nodes: " +
                   why);
    }
    network_.post([this] { on_tick(); });
  }
  ~stored_replicas() override { back_->close(); }

  [[nodiscard]] std::uint64_t stored_index(group_id group) const override {
    return writer_.stored_index(group);
  }
  [[nodiscard]] bool has_room() const override { return writer_.waiting_size() < limits_.waiting_max; }
  [[nodiscard]] bool is_full() const override { return node_.disk_low || writer_.is_short_of_room(); }
  [[nodiscard]] std::chrono::milliseconds stalled_for() const override { return stalled_for_; }
  void on_progress(std::function<void()> told) override { listeners_.push_back(std::move(told)); }

  void carry_out(group_id group, std::uint64_t index, std::shared_ptr<const std::string> change) override {
    const bool had_room = has_room();
    if (change) passed_size_ += change->size();
    const auto serial = writer_.carry_out(group, index, std::move(change), node_.clock.cluster_ahead());
    if (!serial) {
      return node_.on_fatal("entry " + std::to_string(index) + " of Raft group " +
                            std::to_string(group.value) + ": " + serial.error().text);
    }
    last_ = *serial;
    // The log forgets only what lies before the stored index, so no message waits while much passes it.
    if (passed_size_ > limits_.waiting_max) {
      passed_size_ = 0;
      due_ = std::max(due_, std::exchange(at_size_, last_));
      has_more_ = true;
    }
    if (!had_room && has_room()) network_.post([this] { tell(); });
    flush_if_needed();
  }

  void when_readable(group_id group, std::function<void()> done) override {
    readers_.push_back({group, last_, std::move(done)});
    if (writer_.has_turns_up_to(group, last_)) return flush_if_needed();
    network_.post([this] { answer_readers(); });
  }

  void begin_copy(group_id group, std::function<void(std::string)> done) override {
    const bool is_damaged = writer_.scrub().damaged_groups().contains(group);
    const auto audit = is_damaged ? std::make_shared<segment_audit>() : nullptr;
    const auto kept = std::make_shared<std::string>();
    insist_in_steps(
        group,
        [group, audit, kept](replica_writer& writer) {
          return run_clear_step(writer, group, audit.get(), *kept);
        },
        [kept, done = std::move(done)] { done(std::move(*kept)); });
  }

  void read_slice(group_id group, std::string name, std::shared_ptr<const std::string> kept,
                  std::function<void(slice)> done) override {
    const auto read = [group, name = std::move(name), kept = std::move(kept),
                       size_max = limits_.slice_size](node_context& node) -> result<group_slice> {
      const auto stored = node.store.replicas().writer().snapshot();
      if (!stored) return stored.error();
      auto made = read_group_slice(*stored, group, name, size_max, node.clock.cluster_ahead(), *kept);
      if (made) return made;
      // The node goes on, and another leader serves the copy.
      node.store.replicas().writer().scrub().note(group, made.error());
      return refused(made.error().text);
    };
    // No store takes a slice without data, so a copy that names no place fails.
    ask(read, [done = std::move(done)](result<group_slice>& made) {
      done(made ? slice{std::move(made->data), std::move(made->next)} : slice{});
    });
  }

  void write_slice(group_id group, std::string data, std::function<void(bool)> done) override {
    // An older end or erasure of the group still waits for room, and would come behind this slice.
    if (unfinished_.contains(group)) return network_.post([done = std::move(done)] { done(false); });
    const auto write = [group, bytes = std::make_shared<const std::string>(std::move(data)),
                        margin = margin_](node_context& node) {
      auto& writer = node.store.replicas().writer();
      writer.take_room(margin);
      return writer.write_slice(group, bytes, node.clock.cluster_ahead());
    };
    ask(write, [done = std::move(done)](const result<void>& written) { done(written.has_value()); });
  }

  void end_copy(group_id group, std::uint64_t index, std::function<void()> done) override {
    insist(
        group, [group, index](replica_writer& writer) { return writer.end_copy(group, index); },
        std::move(done));
  }
  void adopt(group_id group, std::vector<mailbox_id> mailboxes, std::vector<std::string> name_ranges,
             std::function<void()> done) override {
    insist(
        group,
        [group, all = std::move(mailboxes), names = std::move(name_ranges)](replica_writer& writer) {
          return writer.adopt(group, all, names);
        },
        std::move(done));
  }
  void erase(group_id group, std::function<void()> done) override {
    const auto step = [group](replica_writer& writer) -> result<bool> {
      const auto has_erased = writer.erase_some_actors(group);
      if (!has_erased) return has_erased.error();
      return *has_erased ? false : as_last_step(writer.erase(group));
    };
    insist_in_steps(group, step, std::move(done));
  }

  void write_out(group_id group, std::function<void()> done) override {
    insist(
        group, [group](replica_writer& writer) { return writer.write_out(group); }, std::move(done));
  }
  void pass_on(group_succession plan, std::function<void()> done) override {
    insist_in_steps(
        plan.from, [plan](replica_writer& writer) { return writer.pass_on(plan); }, std::move(done));
  }

  [[nodiscard]] std::map<group_id, std::string> damaged_groups() const override {
    // The groups must not begin to erase and refill in a file whose pages are damaged.
    if (const auto page = writer_.scrub().damaged_page())
      node_.on_store_failure("cannot read from the store: " + *page);
    return writer_.scrub().damaged_groups();
  }
  void mark_damaged(group_id group, std::string why) override {
    writer_.scrub().note(group, corrupted(std::move(why)));
  }
  void check(group_id group, bool is_urgent) override {
    // A simulation has no other threads.
    if (node_.simulated == nullptr) writer_.scrub().request(group, is_urgent);
  }
  [[nodiscard]] std::vector<replica_check> take_checks() override {
    if (node_.simulated == nullptr && !std::exchange(is_scrubbing_, true)) writer_.scrub().start();
    std::vector<replica_check> out;
    for (const auto& [group, one] : writer_.scrub().take_digests())
      out.push_back({group, one.index, one.messages, one.hash});
    return out;
  }

  [[nodiscard]] patcher begin_patch(group_id group) override {
    if (!writer_.scrub().has_damaged_segment(group)) return nullptr;
    return [this, group, patch = std::make_shared<segment_patch>()](
               std::string received, std::function<void(const patch_progress&)> done) {
      ask([group, patch, bytes = std::move(received)](
              node_context& node) { return run_patch_step(node, group, *patch, bytes); },
          [then = std::move(done)](const result<patch_progress>& made) {
            then(made ? *made : patch_progress{});
          });
    };
  }
  void read_patch(const patch_request& wanted, std::function<void(std::string)> done) override {
    const auto read = [wanted](node_context& node) -> result<std::string> {
      const auto stored = node.store.replicas().writer().snapshot();
      if (!stored) return stored.error();
      return read_segment_bytes(*stored, {wanted.partition, {wanted.base, wanted.generation}},
                                wanted.position);
    };
    ask(read, [done = std::move(done)](result<std::string>& made) {
      done(made ? std::move(*made) : std::string{});
    });
  }

private:
  struct reader {
    group_id group;
    change_serial last;
    std::function<void()> done;
  };
  struct group_job {
    std::function<result<bool>(replica_writer&)> work;
    std::function<void()> done;
  };

  // The committer runs `work`, and `then` gets its result on the cluster's thread.
  template <class Work, class Then>
  void ask(Work work, Then then) {
    is_serving_ = true;
    ++open_request_count_;
    auto on_done = [this, then = std::move(then)](auto& outcome) mutable {
      --open_request_count_;
      stalled_for_ = {};
      then(outcome);
    };
    node_.to_committer(write_replicas{
        [&node = node_, back = back_, work = std::move(work), then = std::move(on_done)]() mutable {
          auto made = work(node);
          if (!made && made.error().code == errc::corrupted)
            return node.on_store_failure("cannot keep the replicas in the store: " + made.error().text);
          back->post([answer = std::move(then), outcome = std::move(made)]() mutable { answer(outcome); });
        }});
  }

  // The jobs of a group are done in order, and each is tried until it finds room.
  void insist(group_id group, std::function<result<void>(replica_writer&)> work, std::function<void()> done) {
    insist_in_steps(
        group, [work = std::move(work)](replica_writer& writer) { return as_last_step(work(writer)); },
        std::move(done));
  }

  // Repeats the step until it returns true. The committer serves other groups in between.
  void insist_in_steps(group_id group, std::function<result<bool>(replica_writer&)> step,
                       std::function<void()> done) {
    auto& jobs = unfinished_[group];
    jobs.push_back({std::move(step), std::move(done)});
    if (jobs.size() == 1) try_job(group);
  }

  void try_job(group_id group) {
    const auto run = [work = unfinished_.at(group).front().work](node_context& node) {
      return work(node.store.replicas().writer());
    };
    ask(run, [this, group](const result<bool>& is_done) {
      if (!is_done) return network_.after(limits_.delay, [this, group] { try_job(group); });
      if (!*is_done) return try_job(group);
      auto& jobs = unfinished_.at(group);
      const auto done = std::move(jobs.front().done);
      jobs.pop_front();
      if (jobs.empty()) {
        unfinished_.erase(group);
      } else {
        try_job(group);
      }
      if (done) done();
      tell();
    });
  }

  // Every second tick writes the messages that were there at the tick before.
  void on_tick() {
    network_.after(std::max(limits_.delay / 2, std::chrono::milliseconds{1}), [this] { on_tick(); });
    if (was_full_ != is_full()) tell();
    if (open_request_count_ != 0) stalled_for_ += limits_.delay / 2;
    relabel_if_needed();
    const auto older = std::exchange(at_tick_, last_);
    if (++ticks_ % 2 != 0 || (!is_serving_ && last_ == 0)) return;
    due_ = std::max(due_, older);
    is_time_ = true;
    flush_if_needed();
  }

  // The pauses leave the committer to the groups. A step that finds no room is repeated later.
  void relabel_if_needed() {
    constexpr std::chrono::milliseconds step_pause{10};
    const auto count = writer_.succession_count();
    relabeling_->value(static_cast<std::int64_t>(count));
    if (count == 0 || !is_serving_ || is_relabeling_ || is_full()) return;
    is_relabeling_ = true;
    ask([](node_context& node) { return node.store.replicas().writer().relabel(); },
        [this, step_pause](const result<void>& written) {
          if (!written && written.error().code != errc::overloaded)
            return node_.on_store_failure("cannot write to the store: " + written.error().text);
          network_.after(written ? step_pause : limits_.delay, [this] {
            is_relabeling_ = false;
            relabel_if_needed();
          });
        });
  }

  void flush_if_needed() {
    if (is_flushing_) return;
    const bool is_crowded = writer_.waiting_size() > crowded_size_;
    const bool is_behind =
        has_more_ || is_crowded || writer_.waiting_log_size() > crowded_size_ / 3 || writer_.has_many_turns();
    const bool is_awaited = std::any_of(readers_.begin(), readers_.end(), [this](const reader& one) {
      return one.last > tried_ && writer_.has_turns_up_to(one.group, one.last);
    });
    // The first change takes the room for those that follow.
    if (is_serving_ && !is_time_ && !is_awaited && (!is_behind || lacked_room_)) return;
    is_flushing_ = true;
    tried_ = last_;
    has_more_ = false;
    const flush_request request{due_, is_crowded ? crowded_size_ / 4 * 3 : SIZE_MAX, crowded_size_ / 3};
    const bool serves_backups =
        (std::exchange(is_time_, false) || !is_serving_) && node_.simulated == nullptr;
    const auto flush = [request, serves_backups,
                        margin = margin_](node_context& node) -> result<flush_report> {
      if (auto r = serves_backups ? node.store.replicas().writer().serve_backups() : result<void>{}; !r)
        return r.error();
      return flush_and_take_room(node, request, margin);
    };
    ask(flush, [this](const result<flush_report>& report) { on_flushed(report); });
  }

  void on_flushed(const result<flush_report>& report) {
    if (!report) return node_.on_store_failure("cannot write to the store: " + report.error().text);
    is_flushing_ = false;
    has_more_ = has_more_ || report->has_more;
    lacked_room_ = report->lacked_room;
    tell();
    flush_if_needed();
  }

  void tell() {
    was_full_ = is_full();
    answer_readers();
    for (const auto& told : listeners_) told();
  }

  // The committer goes on meanwhile, but no reader overtakes an older one of its group.
  void answer_readers() {
    std::vector<std::function<void()>> ready;
    std::set<group_id> waiting;
    for (auto& one : std::exchange(readers_, {})) {
      if (waiting.contains(one.group) || writer_.has_turns_up_to(one.group, one.last)) {
        waiting.insert(one.group);
        readers_.push_back(std::move(one));
      } else {
        ready.push_back(std::move(one.done));
      }
    }
    for (const auto& done : ready) done();
  }

  // These are fixed after the start.
  node_context& node_;
  links& network_;
  replica_writer& writer_;
  const replica_store_limits limits_;
  const std::shared_ptr<cluster_executor> back_;
  caf::telemetry::int_gauge* const relabeling_;
  std::size_t crowded_size_ = 0;  // messages are written early while more than this waits
  std::uint64_t margin_ = 0;      // the store holds so much of the disk for the changes that are under way

  std::vector<std::function<void()>> listeners_;
  std::vector<reader> readers_;
  std::map<group_id, std::deque<group_job>> unfinished_;
  change_serial last_ = 0;
  change_serial due_ = 0;  // the messages up to this change are to be written
  // `last_` had these values at the last tick, when `passed_size_` began, and when the last flush was asked for.
  change_serial at_tick_ = 0, at_size_ = 0, tried_ = 0;
  std::size_t passed_size_ = 0;  // counts the octets that are carried out
  unsigned ticks_ = 0, open_request_count_ = 0;
  std::chrono::milliseconds stalled_for_{0};  // counted in ticks, so that a pause of the process adds little
  bool is_scrubbing_ = false, is_relabeling_ = false;
  bool is_serving_ = false;  // the committer was asked before, so it exists
  bool is_flushing_ = false, is_time_ = false, was_full_ = false;
  bool has_more_ = false;     // the next flush does not wait for its time
  bool lacked_room_ = false;  // the last one found no room for messages
};

}  // namespace

std::unique_ptr<replica_store> make_replica_store(node_context& node, links& network,
                                                  const replica_store_limits& limits) {
  return std::make_unique<stored_replicas>(node, network, limits);
}

}  // namespace posthorn::cluster
