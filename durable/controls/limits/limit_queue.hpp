// Decides which waiting call of a limit gets the next permit. The keys take turns, and each serves its calls in order.
//
// All that grows with the number of calls or keys is in ordered tables, and each function reads a bounded part of them:
//
//   keys      key                    its usage, its position in the round, and its deadline
//   round     position               a key whose next call only waits for the total bounds
//   queue     key's number, position a waiting call
//   calls     call id                the position and the permit of a call, until it claims that permit or leaves
//   permits   number                 an offer, a lease or a lasting permit
//   due       time, number           a permit that expires, a key whose rate recovers, or a call that was unreachable
//
// Ownership   it lives for one moment, and changes the state and the tables in place.
// Threads     deterministic, without I/O or a clock of its own. Times are in milliseconds.
#pragma once

#include "durable/controls/limits/limit_state.hpp"

#include <utility>

namespace posthorn::permits {

// The strings are UTF-8. The id and the key have at most 200 bytes.
struct waiting_call {
  std::string id{}, key{}, address{};
  bool is_lasting = false;
  std::int64_t missed_offers = 0;
};

class limit_host {
public:
  using row = std::pair<std::string, boost::json::value>;

  virtual ~limit_host() = default;
  // Returns null if there is no such row.
  [[nodiscard]] virtual boost::json::value get(std::string_view table, const std::string& key) const = 0;
  [[nodiscard]] virtual std::vector<row> page(std::string_view table, const std::string& after,
                                              std::size_t count_max) const = 0;
  virtual void put(std::string_view table, const std::string& key, const boost::json::object& value) = 0;
  virtual void erase(std::string_view table, const std::string& key) = 0;
  // Returns false if the call's actor cannot get a message now. The number is 0 if the limit was removed.
  [[nodiscard]] virtual bool send_offer(const waiting_call& call, std::int64_t number) = 0;
};

class limit_queue {
public:
  // Without this bound, a backlog would move into the mailbox of a slow activity, which serves it in order.
  static constexpr std::int64_t offers_max = 64;
  static constexpr std::int64_t offer_lifetime = 30'000;

  limit_queue(limit_state& state, limit_host& host, std::int64_t now);

  void set_rule(const std::optional<limit_rule>& rule);
  void wait(const waiting_call& call);
  void leave(const std::string& call_id);
  // Claims an offer, or renews its lease. `holder` is not 0. Returns false if the holder must not run.
  [[nodiscard]] bool hold(std::int64_t number, std::int64_t holder, std::int64_t lease_min = 0);
  void release(std::int64_t number, std::int64_t holder);
  // Sends the offers that the changes above and the time allow. Returns when to call it again, or 0.
  [[nodiscard]] std::int64_t advance();

  [[nodiscard]] std::vector<std::pair<std::string, usage>> keys(const std::optional<std::string>& after,
                                                                std::size_t count_max) const;
  // Returns false if the call is unknown, or has got its offer.
  [[nodiscard]] bool is_waiting(const std::string& call_id) const;
  // The row of a lasting permit has the `address` of its call.
  [[nodiscard]] std::vector<limit_host::row> permit_rows(const std::string& after,
                                                         std::size_t count_max) const;

private:
  struct key_record;

  [[nodiscard]] key_record load_key(const std::string& name);
  // Also updates the key's position in the round and its deadline.
  void store_key(key_record& key);
  void enqueue(const waiting_call& call, std::int64_t position);
  [[nodiscard]] bool claim(const boost::json::value& offered);
  void count_start(key_record& key);
  void put_permit(std::int64_t number, boost::json::object record, std::int64_t until);
  void end_permit(std::int64_t number, const boost::json::value& record);
  void set_due(std::int64_t time, std::int64_t number, const boost::json::object& what);
  void take_due();
  void revisit_keys();
  void drop_lasting_permits();
  // Returns false if no key can be served.
  [[nodiscard]] bool serve_next_key();
  void offer_first_call(key_record& key);

  limit_state& state_;
  limit_host& host_;
  const std::int64_t now_;
  limit_rule rule_;  // That of a removed limit has no bounds.
};

}  // namespace posthorn::permits
