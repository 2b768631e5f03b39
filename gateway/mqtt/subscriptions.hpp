// The subscriptions of one connection: it installs them, and decides how each message reaches the client.
//
//   clean session                 a live filter
//   persistent session            a live filter for messages that go out with QoS 0, and a binding for the others
//   shared, in either session     a binding to the group's queue, and a consumer of that
//
// The actor stores a subscription before its binding is added, and after that is removed. So a crash leaves no binding
// behind, and a resumed session adds those that are missing.
//
// A subscription begins at one point in the order of the retained messages, which it learns before its SUBACK. Values
// that were stored later arrive only as live messages. Of the earlier ones, only the newest is sent [mqtt 12].
//
// Threads   its connection's.
#pragma once

#include "gateway/mqtt/sender.hpp"
#include "gateway/mqtt/subscription_table.hpp"

namespace posthorn::mqtt {

class subscriptions {
public:
  subscriptions(client& owner, client_context& context, sender& out)
      : owner_{owner}, c_{context}, out_{out} {}

  void resume(const std::vector<subscription>& stored, std::function<void()> then);
  void on_subscribe(const subscribe_packet& packet);
  void on_unsubscribe(const unsubscribe_packet& packet);
  // Closes the connection if one of them is not permitted.
  void check_permissions() const;
  void end();

  void on_live(std::span<const message_view* const> messages);
  void on_delivery(const std::string& consumer_tag, const delivery& what, std::uint64_t tag);
  void describe(client_report& report) const;

private:
  using list = std::vector<subscription>;
  // The filters of one SUBSCRIBE share this state.
  struct starting_point {
    std::uint64_t serial = 0;  // of the first retained message that is certain to arrive live; 0 if unknown
    bool precedes_suback = false;  // false if the SUBACK could not wait for `serial`
    std::set<std::string> new_filters;

    void learn(const state_response& page) noexcept { serial = serial != 0 ? serial : page.next_serial; }
  };
  struct lookup {
    subscription wanted;
    std::shared_ptr<starting_point> start;
  };

  [[nodiscard]] std::optional<refusal> check(const subscription& one) const;
  [[nodiscard]] bool has_binding(const subscription& one) const noexcept {
    return one.is_shared() || (c_.is_persistent && one.options.qos != 0);
  }
  [[nodiscard]] live_scope scope_of(const subscription& one) const noexcept {
    return has_binding(one) ? live_scope::qos_0 : live_scope::all;
  }
  [[nodiscard]] subscription_table::iterator find(std::string_view filter) { return all_.find(filter); }
  void enter(const subscription& one);
  void leave(const subscription& one);
  void remove_binding(const subscription& one, const completion& done);
  // Stores the operations, and then makes messages for the subscriptions flow.
  void commit(const std::vector<operation>& operations, const list& added, const std::function<void()>& then);
  void install(const list& added, const std::function<void()>& then);
  void add_binding(const subscription& one, const completion& done);
  void start_consumer(const subscription& one, const completion& done);
  void retry_or_fail(const subscription& one, const refusal& why, const completion& done);
  void add_lookups(const list& more, const std::shared_ptr<starting_point>& start,
                   const std::function<void()>& acknowledge);
  void send_waiting_suback();
  void find_retained(std::string cursor);
  void on_retained(state_response& page);
  void stop_holding();
  // Returns false if no subscription wants the message. `share` selects a shared one; empty: all others.
  bool match(const message_view& view, std::string_view share, bool is_live, outbound_message& how);
  [[nodiscard]] bool sends_copies() const noexcept {
    return c_.version == protocol_version::v5 && all_.size() > 1 && all_.has_ids();
  }
  // Returns one copy for each identifier of the matching subscriptions, without an envelope.
  [[nodiscard]] std::map<std::uint32_t, outbound_message> copies_of(const message_view& view) const;
  void offer_copies(const message_view& view, const pending_message& whole);

  client& owner_;
  client_context& c_;
  sender& out_;
  subscription_table all_;
  std::map<std::string, consumer_id>
      consumers_;              // by tag: a shared filter, or "mqtt" for the session's queue
  std::list<lookup> lookups_;  // These wait for their retained messages.
  std::function<void()> acknowledge_;
  std::uint32_t page_count_ = 0;
  bool is_holding_ = false;  // Live messages wait for the lookups.
};

}  // namespace posthorn::mqtt
