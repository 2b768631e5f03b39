// The open watches and reads of one connection.
//
// Threads   its connection's, within an event.
#pragma once

#include "durable/live/poll_items.hpp"
#include "gateway/worker/item_output.hpp"

#include <map>
#include <vector>

namespace posthorn::worker_gateway {

class polling {
public:
  polling(gateway::connection& client, item_output& out) : client_{client}, out_{out} {}

  void start(std::int64_t id, const workers::item& call, std::string_view user_text);
  // Returns false if no poll has this id.
  bool cancel(std::int64_t id);
  // Sends the answers that have waited for room in the connection's output.
  void write_waiting();
  // Ends the polls for which the user has lost the right.
  void enforce_rights();
  [[nodiscard]] bool empty() const noexcept { return open_.empty(); }

private:
  static constexpr std::size_t count_max = 65'536, size_max = std::size_t{64} << 20;

  struct entry {
    std::string actor;
    bool is_read = false;
    std::size_t size = 0;
    std::uint64_t number = 0;  // A client may use an id again after a cancel.
    live::open_poll handle{};
    std::shared_ptr<const live::poll_answer> answer{};
  };

  // Sends the refusal if the user lacks the right.
  [[nodiscard]] bool check_rights(std::int64_t id, const entry& of);

  gateway::connection& client_;
  item_output& out_;
  std::map<std::int64_t, entry> open_;
  std::vector<std::int64_t> answered_;
  std::size_t size_ = 0;
  std::uint64_t last_number_ = 0;
};

}  // namespace posthorn::worker_gateway
