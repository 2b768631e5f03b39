// Shows a node's AMQP consumers as a group of its tree, below `/amqp/connections`. Consumers are not actors:
// they are read from the connections' reports, so that a delivery does no work for them.
//
// Owns      the last list of consumers.
// Threads   its owner's. A list arrives on an I/O thread, and waits for the next call of `refresh`.
#pragma once

#include "base/result.hpp"
#include "gateway/core/client_report.hpp"
#include "management/live/live_subscription.hpp"
#include "management/live/live_updates.hpp"
#include "management/views/client_view.hpp"

#include <boost/json/object.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

class live_consumers {
public:
  static constexpr std::string_view parent_path = "/amqp/connections";
  static constexpr std::string_view group_path = "/amqp/connections/consumers";
  // The list is renewed after this many milliseconds, or after one for each connection and consumer if that
  // is longer.
  static constexpr std::int64_t interval_min = 2000;

  // Takes a list that has arrived, and requests the next one if it is due at `now`. Returns false until the
  // first list is there.
  bool refresh(const client_view& clients, std::int64_t now);
  // A counter that changes with each list.
  [[nodiscard]] std::uint64_t version() const noexcept { return version_; }

  // Appends the group to a snapshot of the tree, if there are consumers, and the names that the clients have
  // given their connections, if they are few. `parent` is the number of the group of connections.
  void add_to(live_snapshot& tree, std::uint32_t parent, live_figure figure, std::size_t in_cell) const;
  // Returns the row of the consumer that a subscription to `actor` names, by slot or by path.
  [[nodiscard]] result<boost::json::object> find(const live_subscription& want) const;

private:
  struct entry {
    const client_report* client;
    const consumer_report* consumer;
  };
  struct arrival {
    std::mutex mutex;
    std::optional<std::vector<client_report>> clients;
  };

  [[nodiscard]] boost::json::object row_of(std::size_t slot) const;

  std::vector<client_report> clients_;
  std::vector<entry> entries_;        // point into `clients_`; ordered by connection, and indexed by slot
  std::shared_ptr<arrival> awaited_;  // null if no list is requested
  std::int64_t asked_at_ = 0;
  std::uint64_t version_ = 0;
};

}  // namespace posthorn::http
