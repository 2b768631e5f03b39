// Removes the requests of cancelled calls from the queue of an activity's workers.
//
// A recall is a message of the highest priority to that queue. It is taken out before any consumer can get it. Its
// correlation id is that of a call's last attempt; the ids of all attempts are equal up to their last dot. Waiting
// attempts are removed at once. An attempt that a worker holds is removed if it comes back, and until then the recall
// stays in a record of the queue. The sender gets a reply when the queue has no attempt left.
//
// Ownership   a part of the queue's actor.
// Memory      while recalls come, an index with one entry for each request.
#pragma once

#include "broker/queues/dead_letters/waiting_letters.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

class recalled_requests {
public:
  static constexpr std::string_view recall_type = "posthorn.recall";
  // A recall names this exchange. No client can declare it, so none can send a recall.
  static constexpr std::string_view recall_exchange = "amq.posthorn.recalls";
  // The types of the reply: the last attempt was removed, or it had left the queue in another way.
  static constexpr std::string_view removed_type = "posthorn.removed", absent_type = "posthorn.absent";

  // A request that is delivered again has this after its correlation id. Its first worker may have had an effect.
  static constexpr std::string_view redelivered_suffix = "r";

  struct parts {
    queue_port& port;
    mailbox& box;
    mailbox::store_reader read;
    outgoing& next;
    waiting_letters& letters;
  };

  // Returns true for the queue of an activity's workers.
  [[nodiscard]] static bool applies_to(const queue_port& queue);
  explicit recalled_requests(parts queue);

  // Messages from this sequence on may have arrived after later ones.
  void rewind_to(sequence at) noexcept { next_ = std::min(next_, at); }
  // Call it before each dispatch.
  void remove_recalled(effects& fx);
  // Adds `redelivered_suffix`, which the worker's reply then brings to the activity.
  void mark_if_redelivered(delivery& request) const;
  // Adds the record to a batch, if it has changed.
  void add_record(outgoing& with);

private:
  struct recall {
    std::string sender;
    bool has_removed_last = false;
    std::vector<std::pair<consumer_id, sequence>> held{};
    bool was_delivered = false;  // An attempt that it has removed had come back from a worker.
  };

  void index_new_messages(std::vector<seen_message>& leaving);
  void find_attempts(const std::string& correlation, recall& open, std::vector<seen_message>& leaving);
  [[nodiscard]] bool confirm(const std::string& correlation, const recall& done);

  parts queue_;
  std::map<std::string, recall> open_;  // by correlation id
  std::set<std::pair<std::uint64_t, sequence>>
      index_;        // by the hash of the call; includes messages that have left
  sequence next_{};  // the first that is not in the index
  bool has_changed_ = false, is_recorded_ = false;
};

}  // namespace posthorn
