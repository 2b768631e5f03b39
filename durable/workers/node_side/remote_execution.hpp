// The node's view of an execution in a worker: its open steps, and the grant under which the worker keeps it.
//
// Threads   the actor's.
#pragma once

#include "durable/workers/dispatcher/task_router.hpp"
#include "durable/workers/node_side/run_items.hpp"
#include "durable/workflows/run_code.hpp"

#include <map>

namespace posthorn::workers {

struct execution_place {
  grant_id grant = 0;
  worker_id worker = 0;
  std::string release{};
};

// It asks for a replay of `history`, or for the delivery of `event` to the execution at `previous`.
struct run_question {
  std::uint64_t fingerprint =
      0;  // covers what the worker gets, so an answer counts only for the same question
  history_ptr history{};
  bool is_probe = false;
  const workflows::history_entry* event = nullptr;
  execution_place previous{};

  [[nodiscard]] static run_question for_replay(std::vector<workflows::history_entry> history, bool is_probe);
  // It refers to the event.
  [[nodiscard]] static run_question for_event(const execution_place& previous,
                                              const workflows::history_entry& event);
};

struct run_answer {
  run_result result{};
  execution_place place{};
};

class remote_execution final : public workflows::run_code {
public:
  // Returns null until a worker has answered.
  using asker = std::function<const run_answer*(const run_question&)>;

  remote_execution(std::string name, asker ask, bool is_probe)
      : name_{std::move(name)}, ask_{std::move(ask)}, is_probe_{is_probe} {}

  [[nodiscard]] const execution_place& place() const noexcept { return now_.place; }

  [[nodiscard]] bool try_replay(std::vector<workflows::history_entry> history, std::int64_t now) override;
  [[nodiscard]] bool try_deliver(workflows::history_entry event) override;
  [[nodiscard]] workflows::step_spec* find_open(std::uint32_t step) override;
  void each_open(
      const std::function<void(std::uint32_t step, const workflows::step_spec&)>& visit) const override;
  [[nodiscard]] std::size_t open_count() const noexcept override { return open_.size(); }
  [[nodiscard]] std::vector<workflows::history_entry> take_new_entries() override {
    return std::exchange(new_entries_, {});
  }
  [[nodiscard]] workflows::value_ptr take_progress() override {
    return std::exchange(now_.progress, nullptr);
  }
  [[nodiscard]] workflows::attribute_changes take_attributes() override {
    return std::exchange(now_.attributes, {});
  }
  [[nodiscard]] std::optional<workflows::step_outcome> ending() override { return now_.ending; }
  [[nodiscard]] bool has_ended() const noexcept override { return now_.has_ended; }
  [[nodiscard]] bool has_stopped() const noexcept override { return has_stopped_; }
  [[nodiscard]] std::size_t matched_count() const noexcept override { return matched_; }
  [[nodiscard]] const workflows::value_ptr& continuation() const noexcept override {
    return now_.continuation;
  }
  [[nodiscard]] std::set<std::uint32_t> unread_signals() const override { return now_.unread_signals; }
  [[noreturn]] void stop(const std::string& why) override;
  void set_checkpoint() override;
  void restore_checkpoint() override;

private:
  using step_map = std::map<std::uint32_t, workflows::step_spec>;
  struct position {
    execution_place place{};
    std::uint32_t step_count = 0;
    std::optional<workflows::step_outcome> ending{};
    workflows::value_ptr continuation{}, progress{};
    bool has_ended = false;
    workflows::attribute_changes attributes{};
    std::set<std::uint32_t> unread_signals{};
  };

  void take(run_answer answer, std::int64_t now);
  void add(workflows::history_entry entry);
  void add_note(workflows::history_entry note);
  [[noreturn]] void throw_stopped(const std::string& why) const;

  const std::string name_;
  const asker ask_;
  const bool is_probe_;
  position now_, checkpoint_;
  step_map open_, closed_;  // the second has the steps that have ended since the checkpoint
  std::vector<workflows::history_entry> new_entries_;
  std::size_t matched_ = 0;
  bool has_stopped_ = false;
};

}  // namespace posthorn::workers
