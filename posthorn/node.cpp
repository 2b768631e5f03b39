#include "posthorn/node.hpp"

#include "actors/event_bus.hpp"
#include "actors/supervisor.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/requests.hpp"
#include "cluster/actors/remote_actors.hpp"
#include "cluster/cluster_node.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/retried_read.hpp"
#include "durable/kinds/router.hpp"
#include "durable/state/history.hpp"
#include "mailbox/message/properties.hpp"
#include "management/local/http_door.hpp"
#include "posthorn/supervision.hpp"

namespace posthorn {

result<std::unique_ptr<node>> node::start(broker_settings settings) {
  return start_with(nullptr, std::move(settings));
}

result<std::unique_ptr<node>> node::start(broker_settings settings, cluster_settings among) {
  if (among.is_standby)
    return refused("a program cannot run on a standby: follow with posthornd --cluster-standby");
  auto part = cluster::cluster_node::prepare(std::move(among), settings);
  return start_with(std::move(part), std::move(settings));
}

result<std::unique_ptr<node>> node::start_with(std::shared_ptr<cluster::cluster_node> part,
                                               broker_settings settings) {
  auto started = broker::start(std::move(settings));
  if (!started) return started.error();
  auto inner = part ? http_door::for_other_nodes(**started, *part) : nullptr;
  if (part) part->serve(**started);
  std::unique_ptr<node> out{new node{std::move(part), **started, {}}};
  out->owned_broker_ = std::move(*started);
  out->inner_door_ = std::move(inner);
  out->broker_->context().log(node_context::severity::info,
                              "node '" + out->broker_->node_name() + "' is running; messages waiting: " +
                                  std::to_string(out->broker_->message_count_at_start()));
  return out;
}

node::node(std::shared_ptr<cluster::cluster_node> part, posthorn::broker& running,
           std::function<void()> ask_to_exit)
    : part_{std::move(part)},
      broker_{&running},
      others_{part_ ? &part_->actors() : nullptr},
      client_{std::make_unique<client>(*broker_)},
      own_{std::make_unique<plain_actors>(broker_->system(), broker_->tree(),
                                          broker_->context().on_supervision_event, others_)},
      ask_to_exit_{std::move(ask_to_exit)} {}

node::~node() { shut_down(); }

void node::stop() { ask_to_exit_ ? ask_to_exit_() : shut_down(); }

void node::shut_down() {
  inner_door_.reset();
  own_.reset();
  if (others_ != nullptr && owned_broker_) others_->stop();
  others_ = nullptr;
  client_.reset();
  if (owned_broker_) owned_broker_->stop();
  broker_ = nullptr;
  owned_broker_.reset();
  part_.reset();
}

result<void> node::add_kinds(std::initializer_list<std::shared_ptr<const actor_kind>> kinds) {
  return broker_->context().actors->add(kinds);
}

result<void> node::add(const service& all) { return add_all(detail::collect(all)); }

result<void> node::add_all(detail::additions all) {
  if (all.failure) return *all.failure;
  for (const auto& kind : all.kinds) {
    if (!kind->worker_queue) continue;
    if (auto declared = declare_queue(kind->name, *kind->worker_queue); !declared) return declared;
    if (auto declared = declare_queue(kind->dead_letter_queue()); !declared) return declared;
  }
  auto& actors = *broker_->context().actors;
  if (auto added = all.kinds.empty() ? result<void>{} : actors.add(std::move(all.kinds)); !added)
    return added;
  for (const auto& router : all.routers) {
    if (auto added = actors.routers().add(router); !added) return added;
  }
  return {};
}

result<void> node::add(const router& which) {
  return broker_->context().actors->routers().add(which.definition());
}

result<void> node::resize_router(std::string_view name, std::vector<router_member> members) {
  return broker_->context().actors->routers().resize(name, std::move(members));
}

result<router_report> node::show_router(std::string_view name) const {
  return broker_->context().actors->routers().show(name);
}

result<envelope_ptr> node::ask_and_wait(std::string_view to, const typed_message& question,
                                        std::chrono::milliseconds deadline) {
  return client_->ask_raw(to, question, deadline).get();
}

result<std::string> node::control(std::string_view operation, std::string_view arguments) {
  try {
    return client_->control(operation, arguments).get();
  } catch (const std::future_error&) {
    return error{errc::unreachable, "the node has stopped", error_detail::node_stopping};
  }
}

std::future<result<void>> node::cancel_run(std::string_view name) {
  return client_->send_raw(name, detail::run_order(requests::cancel_type));
}

std::future<result<void>> node::terminate_run(std::string_view name) {
  return client_->send_raw(name, detail::run_order(requests::terminate_type));
}

std::future<result<void>> node::skip_compensation(std::string_view name) {
  return client_->send_raw(name, detail::run_order(requests::skip_type));
}

std::future<result<void>> node::retry_run(std::string_view name) {
  return client_->send_raw(name, detail::run_order(requests::retry_type));
}

result<void> node::declare_exchange(std::string_view name, exchange_type type, const field_table& arguments) {
  return client_->declare_exchange(name, type, arguments).get();
}

result<void> node::declare_queue(std::string_view name, const mailbox_rules& rules) {
  return client_->declare_queue(name, rules).get();
}

result<void> node::delete_exchange(std::string_view name) { return client_->delete_exchange(name).get(); }

result<void> node::bind(std::string_view to, std::string_view exchange, std::string_view routing_key,
                        const field_table& arguments) {
  return client_->bind(to, exchange, routing_key, arguments).get();
}

result<void> node::unbind(std::string_view from, std::string_view exchange, std::string_view routing_key,
                          const field_table& arguments) {
  return client_->unbind(from, exchange, routing_key, arguments).get();
}

result<envelope_ptr> node::take(std::string_view queue) { return client_->take(queue).get(); }

result<std::unique_ptr<queue_consumer>> node::consume_type(std::string_view queue, std::uint32_t credit,
                                                           std::string type, std::string type_name,
                                                           std::function<void(held_message&)> take) {
  auto& context = broker_->context();
  auto take_if_of_type = [&context, type = std::move(type), type_name = std::move(type_name),
                          take = std::move(take)](held_message& held) {
    const auto found = text_property(held.message().properties(), property::type);
    if (found == type) return take(held);
    context.log(log_severity::warning, "a message of type '" + readable_type(found.value_or("")) +
                                           "' was rejected: its consumer takes " + type_name);
    held.reject();
  };
  return queue_consumer::start(context, queue, credit, std::move(take_if_of_type));
}

result<std::vector<std::string>> node::find_actors(std::string_view prefix, std::size_t count_max,
                                                   std::string_view after) const {
  if (others_) return others_->names(prefix, after, count_max);
  return broker_->context().actors->names(prefix, after, count_max);
}

actor_search node::find(std::string_view kind) const {
  return {kind, [this](const actor_selection& which) {
            if (others_) return others_->select(which);
            return retry_while_unreachable([&] { return broker_->context().actors->names(which); });
          }};
}

result<std::vector<past_event>> node::history_of(std::string_view name, std::uint64_t from,
                                                 std::size_t count_max) const {
  auto stored = others_ ? others_->history(name, from, count_max)
                        : posthorn::history_of(broker_->context(), name, from, count_max);
  if (!stored) return stored.error();
  return std::vector<past_event>(std::make_move_iterator(stored->begin()),
                                 std::make_move_iterator(stored->end()));
}

result<std::vector<std::byte>> node::stored_state(std::string_view name, capnp::StructSchema schema) const {
  auto found =
      others_ ? others_->state(name) : broker_->context().store.read_state(actor_registry::path_of(name));
  if (!found) return found.error();
  if (*found && !others_) **found = with_all_events(broker_->context(), std::move(**found));
  if (!*found || (*found)->state.empty())
    return error{errc::unreachable, "actor '" + std::string{name} + "' has no state"};
  if ((*found)->type != 0 && (*found)->type != schema.getProto().getId())
    return refused("the state of '" + std::string{name} + "' is not of type " + detail::name_of(schema));
  return std::move((*found)->state);
}

result<supervised_group> node::supervise(const group& which) { return own_->supervise(which.definition()); }

result<actor_reference> node::find_actor(std::string_view path) const {
  return others_ ? others_->find(path) : own_->find(path);
}

result<void> node::offer_child(const std::string& name, const child& starter) {
  return offer_fenced(name, [starter](std::uint64_t) { return starter; });
}

result<void> node::offer_fenced(const std::string& name, std::function<child(std::uint64_t)> starter_for) {
  if (!others_)
    return refused("this node is not in a cluster: start it with cluster_settings to offer '" + name + "'");
  return others_->offer_fenced(
      name, [make = std::move(starter_for)](caf::actor_system& system, std::uint64_t fence) {
        return make(fence).definition().start(system);
      });
}

subscription node::on_event(std::function<void(const event&)> tell) { return on_event(std::move(tell), {}); }

subscription node::on_event(std::function<void(const event&)> tell, event_filter filter) {
  if (others_) return others_->watch(std::move(filter), std::move(tell));
  return broker_->bus().subscribe(std::move(filter), std::move(tell));
}

void node::on_span(std::function<void(const trace_span&)> tell) {
  broker_->context().on_span = std::move(tell);
}

std::vector<problem> node::problems() const { return broker_->problems(); }

supervisor& node::tree() noexcept { return broker_->tree(); }

caf::actor_system& node::system() noexcept { return broker_->system(); }

}  // namespace posthorn
