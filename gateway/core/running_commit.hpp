// The state of one commit of a broker session. Only the session's source files include this.
//
//   queued --> collecting --> deciding --> finishing --> over
//
// A commit is queued while another one uses one of its channels. It then collects its atomic work, which the
// transaction manager decides. It finishes with the targets that cannot take part, and with the channels' ledgers.
// A commit without atomic work only finishes.
#pragma once

#include "broker/interfaces/transactions.hpp"
#include "gateway/core/transaction.hpp"

#include <boost/unordered/unordered_flat_map.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

namespace posthorn::gateway {

// Keeps the memory of an abandoned commit in the node's total, until the transaction manager lets go of it.
class abandoned_memory {
public:
  explicit abandoned_memory(std::atomic<std::int64_t>& total) noexcept : total_{total} {}
  ~abandoned_memory() {
    if (size_ != 0) total_ -= size_;
  }
  abandoned_memory(const abandoned_memory&) = delete;
  abandoned_memory& operator=(const abandoned_memory&) = delete;

  void add(std::size_t size) noexcept {
    size_ += static_cast<std::int64_t>(size);
    total_ += static_cast<std::int64_t>(size);
  }

private:
  std::atomic<std::int64_t>& total_;
  std::int64_t size_ = 0;
};

// Callbacks hold it weakly, because a commit can be abandoned.
struct running_commit : std::enable_shared_from_this<running_commit> {
  enum class phase : std::uint8_t { queued, collecting, deciding, finishing, over, gone };

  std::vector<transaction_share> shares;
  commit_handler then;
  phase at = phase::queued;
  bool is_scheduled = false;  // It continues after the other connections had their turn.
  bool is_single = false;     // It is one message for one queue, which is atomic without the manager.
  bool is_submitted = false;  // The manager has got its atomic work, and counts the outcome.
  bool is_decided = false;    // The manager has committed its atomic work.
  commit_report report;

  transaction_work work;
  boost::unordered_flat_map<std::uint64_t, std::size_t> target_index, source_index;  // by `port_key`
  std::weak_ptr<abandoned_memory> memory;

  void fail(commit_report::status how, std::string why) {
    at = phase::over;
    report.is = how;
    report.why = std::move(why);
  }
};

}  // namespace posthorn::gateway
