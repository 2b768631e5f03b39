// The local transactions of a connection [amqp10 15]. Each may span several sessions.
//
// Threads   its connection's.
#pragma once

#include "gateway/amqp10/link.hpp"
#include "gateway/core/broker_session.hpp"

#include <map>

namespace posthorn::amqp10 {

class session;

class coordinator {
public:
  // One session's share of a transaction.
  struct part {
    gateway::transaction held;
    std::vector<std::uint32_t> delivery_ids;  // of the outcomes
  };
  using done_handler = std::function<void(std::optional<terminus_error>)>;

  explicit coordinator(gateway::broker_session& core) : broker_{core} {}

  // A txn-id is the transaction's number in decimal. Returns 0, which no transaction has, for other bytes.
  [[nodiscard]] static std::uint64_t number_of(std::string_view id) noexcept;
  [[nodiscard]] static terminus_error unknown_id();

  // Returns the txn-id.
  [[nodiscard]] std::variant<std::string, terminus_error> declare(const link_endpoint& controller,
                                                                  const txn_declare& request);
  // `then` may run before this returns. Until it has run, the frames of `in` and of the transaction's sessions
  // must be parked. If `in` is null, the connection's input must be stalled.
  void discharge(const txn_discharge& request, const done_handler& then, session* in = nullptr);

  // Returns null unless the transaction is open.
  [[nodiscard]] part* enlist(std::uint64_t number, session& in);
  // Makes a later commit fail.
  void set_rollback_only(std::uint64_t number, std::string_view reason);
  // Rolls back the transactions that were declared on the link.
  void on_detached(const link_endpoint& controller);
  void on_ended(session& ended);

  [[nodiscard]] std::vector<session*> sessions_of(std::uint64_t number) const;
  [[nodiscard]] std::vector<gateway::transaction*> open_parts();
  void describe(channel_report& report) const;

private:
  struct open_transaction {
    const link_endpoint* controller = nullptr;
    std::map<session*, part> parts{};
    std::string failure{};  // If not empty, it can only be rolled back.
  };

  void commit(std::uint64_t number, session* in, const done_handler& then);
  void on_commit_ended(std::uint64_t number, const gateway::commit_report& report, const done_handler& then);
  void roll_back(std::uint64_t number);
  void roll_back(session& in, part& work, outcome how);

  gateway::broker_session& broker_;
  std::map<std::uint64_t, open_transaction> open_, committing_;
  std::uint64_t last_number_ = 0;
};

}  // namespace posthorn::amqp10
