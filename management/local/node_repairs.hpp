// This node's implementation of management/views/repair_view.hpp.
//
// Owns      the threads of background jobs, and the list of moves.
// Threads   `attach` and `stop` from the thread that starts and stops the broker; everything else from any.
// Limits    `running_max` moves at a time; the last `moves_max` are remembered.
#pragma once

#include "management/repair/background_jobs.hpp"
#include "management/repair/move_progress.hpp"
#include "management/repair/queue_handle.hpp"
#include "management/views/repair_view.hpp"

#include <atomic>
#include <list>
#include <memory>
#include <mutex>
#include <vector>

namespace posthorn {

class node_repairs final : public http::repair_view {
public:
  static constexpr std::size_t running_max = 8, moves_max = 100;

  node_repairs() = default;
  ~node_repairs() override { stop(); }
  node_repairs(const node_repairs&) = delete;
  node_repairs& operator=(const node_repairs&) = delete;

  void attach(broker& running) noexcept { broker_ = &running; }
  // Stops the moves, and returns when no background job uses the broker any more.
  void stop();

  result<void> start_errand(std::function<void()> errand) override;
  result<http::found_messages> look(const http::message_choice& which, std::size_t body_max) override;
  result<http::death_census> count_deaths(const http::message_choice& which) override;
  result<http::move_plan> plan(const http::move_order& order) override;
  result<http::move_status> start(http::move_order order, std::chrono::milliseconds wait) override;
  result<void> erase(const std::vector<std::uint64_t>& entries) override;
  [[nodiscard]] std::vector<http::move_status> moves() const override;
  void steer(std::uint64_t id, http::move_state wanted) override;
  [[nodiscard]] std::vector<http::bin_summary> bin() const override;

private:
  [[nodiscard]] result<queue_handle> open(const http::message_choice& which) const;
  [[nodiscard]] result<void> add(const std::shared_ptr<move_progress>& move);
  [[nodiscard]] result<void> carry_out(const http::move_order& order, move_progress& progress) const;

  std::atomic<broker*> broker_ = nullptr;  // null while the store is read
  mutable std::mutex mutex_;               // guards the next two
  std::list<std::shared_ptr<move_progress>> moves_;
  bool is_stopping_ = false;
  background_jobs errands_;
};

}  // namespace posthorn
