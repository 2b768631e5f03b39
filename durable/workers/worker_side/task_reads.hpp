// The reads of one turn or query in a C++ worker. Each blocks until the node has answered.
//
// Threads   the task's.
#pragma once

#include "durable/workers/protocol/turn_recorder.hpp"
#include "durable/workers/worker_side/worker_task.hpp"

namespace posthorn::workers {

class task_reads final : public turn_reads {
public:
  task_reads(worker_task& task, std::size_t at) : task_{task}, at_{at} {}

  [[nodiscard]] std::string key() override;
  [[nodiscard]] std::optional<std::vector<std::byte>> get(std::string_view map,
                                                          std::string_view key) override;
  [[nodiscard]] std::vector<raw_turn::map_entry> page(std::string_view map, std::string_view after,
                                                      std::size_t count) override;

private:
  worker_task& task_;
  std::size_t at_;
};

}  // namespace posthorn::workers
