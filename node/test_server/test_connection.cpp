#include "node/test_server/test_connection.hpp"

#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "durable/client/call_admission.hpp"
#include "durable/workers/dispatcher/calls.hpp"
#include "durable/workers/dispatcher/service_commands.hpp"

namespace posthorn::test_server {

namespace {

class task_outlet final : public workers::worker_connection {
public:
  explicit task_outlet(test_connection::sender send) : send_{std::move(send)} {}

  bool push(workers::item next) override {
    // Time is virtual here, so the connection has no heartbeats.
    next.head.erase("silenceMax");
    send_(std::move(next));
    return false;
  }
  void wake() override {}

private:
  test_connection::sender send_;
};

}  // namespace

test_connection::test_connection(simulated_nodes& nodes, std::size_t place, sender send)
    : nodes_{nodes}, place_{place}, send_{std::move(send)} {}

void test_connection::receive(workers::item next) {
  if (is_closed_) return;
  const auto node = nodes_.node_at(place_);
  if (!node) return fail("the node is down", /*may_retry=*/true);
  try {
    if (!std::exchange(has_hello_, true)) return on_hello(*node, next);
    if (!hub_) return on_call(*node, next);
    std::vector<workers::item> items;
    items.push_back(std::move(next));
    if (const auto taken = hub_->receive(worker_, std::move(items)); !taken)
      fail(taken.error().text, /*may_retry=*/false);
  } catch (const workers::invalid_item& invalid) {
    fail(invalid.what(), /*may_retry=*/false);
  }
}

void test_connection::on_hello(const running_node& node, const workers::item& hello) {
  auto info = workers::read_hello(hello);
  if (const auto token = workers::fields{hello}.text_or("token"); is_call_token(token)) {
    holder_ = node.context.actors->tokens().check(token, /*is_from_loopback=*/true);
    if (!holder_ || info.manifest)
      return fail("the login was refused: " + std::string{live::bad_token_reason}, /*may_retry=*/false);
  }
  if (!info.manifest) {
    auto welcome = workers::welcome_item(node.whole.node_name(), 0, {});
    welcome.head["features"].as_array().emplace_back(deadlines_feature);
    return send_(std::move(welcome));
  }
  registering_ =
      std::make_shared<registration>(registration{std::move(info), workers::fields{hello}.flag("use")});
  workers::register_release(node.context, registering_->info.manifest,
                            [open = registering_](const result<void>& how) { open->outcome.emplace(how); });
}

void test_connection::on_registered(const running_node& node) {
  if (const auto how = *std::exchange(registering_->outcome, std::nullopt); !how)
    return fail(how.error().text, how.error().code != errc::refused);
  if (std::exchange(registering_->becomes_current, false)) {
    const auto& manifest = *registering_->info.manifest;
    workers::use_release(node.context, manifest.service, manifest.release,
                         [open = registering_](const result<void>& how) { open->outcome.emplace(how); });
    return;
  }
  // Tasks may start within `attach`, and must follow the welcome.
  send_(workers::welcome_item(node.whole.node_name(), 0, {}));
  hub_ = node.context.actors->workers();
  worker_ = hub_->attach(std::move(registering_->info), std::make_shared<task_outlet>(send_));
  registering_.reset();
}

void test_connection::on_call(const running_node& node, const workers::item& call) {
  const workers::fields given{call};
  if (given.text("t") == "cancel")
    return void(calls_.remove_if([id = given.number("id")](const auto& one) { return one.first == id; }));
  if (registering_ || given.text("t") != "call") throw workers::invalid_item{"this item is not expected now"};
  const auto id = given.number("id");
  try {
    calls_.emplace_back(id, start_call(nodes_, node, call, holder_.get()));
  } catch (const workers::invalid_item& invalid) {
    send_(workers::reply_item(id, workers::call_error::invalid, invalid.what()));
  }
}

void test_connection::poll() {
  if (is_closed_ || (calls_.empty() && !registering_)) return;
  const auto node = nodes_.node_at(place_);
  if (!node) return;
  while (!is_closed_ && registering_ && registering_->outcome) on_registered(*node);
  if (holder_ && !node->context.actors->tokens().is_valid(*holder_))
    return fail(live::bad_token_reason, /*may_retry=*/true);
  calls_.remove_if([this](const auto& call) {
    auto reply = call.second();
    if (!reply) return false;
    auto hidden = holder_ ? live::reply_for_holder(*reply) : std::nullopt;
    send_(std::move(hidden ? *hidden : *reply));
    return true;
  });
}

void test_connection::close(bool is_to_blame) {
  if (!std::exchange(is_closed_, true) && hub_) hub_->detach(worker_, is_to_blame);
}

void test_connection::fail(std::string_view why, bool may_retry) {
  if (is_closed_) return;
  close(/*is_to_blame=*/!may_retry);
  send_(workers::error_item(why, may_retry));
}

}  // namespace posthorn::test_server
