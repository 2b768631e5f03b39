// Bindings, as in RabbitMQ's management API.
//
// A binding is named by its `properties_key`: its routing key as in a form ("a+b%2Fc"), "~" if that is empty, and "~" with a number
// behind it if the binding has arguments. In a path it is encoded once more.
#include "access/definitions/topology_definitions.hpp"
#include "mailbox/queue/balance.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/core/visible_actors.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <array>
#include <cstdio>
#include <tuple>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// As in a form.
std::string in_a_form(std::string_view text) {
  std::string out;
  for (const char c : text) out += c == ' ' ? "+" : c == '~' ? "%7E" : percent_encoded({&c, 1});
  return out;
}

std::string properties_key(std::string_view routing_key, std::string_view arguments) {
  const auto key = in_a_form(routing_key);
  if (arguments.empty()) return key.empty() ? "~" : key;
  std::array<char, 17> number{};
  std::snprintf(number.data(), number.size(), "%016llx",
                static_cast<unsigned long long>(stable_hash(arguments)));
  return key + '~' + number.data();
}

// Every queue is bound to the default exchange by its name.
binding_definition given_to(const std::string& queue) {
  binding_definition out;
  out.destination = out.routing_key = queue;
  return out;
}

// A binding in a list refers to the snapshot of its virtual host.
struct listed_binding {
  // Bindings are sorted by source, whether they lead to a queue, destination and key.
  std::tuple<std::string_view, bool, std::string_view, std::string_view> order;
  const topology* where;
  const binding_definition* declared;  // null: it is that of the default exchange
};

template <class Wanted>
response bindings_that(const call& asked, Wanted&& is_wanted) {
  const auto snapshots = topologies_of(asked);
  const visible_actors actors{asked};
  std::vector<listed_binding> found;
  for (const auto& where : snapshots) {
    const auto first = static_cast<std::ptrdiff_t>(found.size());
    auto given = given_to({});
    where->for_each_queue([&](const queue_ptr& queue) {
      given.destination = given.routing_key = queue->name;
      if (!queue->of_actor && !queue->is_hidden() && is_wanted(given))
        found.push_back({{"", true, queue->name, queue->name}, where.get(), nullptr});
    });
    where->for_each_binding([&](const binding_definition& each) {
      if (!is_wanted(each) || actors.hides(*where, each)) return;
      found.push_back(
          {{each.source, each.kind != destination_kind::exchange, each.destination, each.routing_key},
           where.get(),
           &each});
    });
    std::sort(found.begin() + first, found.end(),
              [](const auto& a, const auto& b) { return a.order < b.order; });
  }
  const auto entry = [&](std::size_t i) {
    const auto& [order, where, declared] = found[i];
    return binding_as_json(declared != nullptr ? *declared : given_to(std::string{std::get<2>(order)}),
                           where->vhost());
  };
  return object_list(asked.request.query, list_source{found.size(), entry});
}

// The ends that the path names.
struct ends {
  std::string source, destination;
  destination_kind kind;

  explicit ends(const call& asked)
      : source{exchange_in_path(asked["source"])},
        destination{asked["destination"]},
        kind{asked["kind"] == "e" ? destination_kind::exchange : destination_kind::queue} {}

  [[nodiscard]] bool are_of(const binding_definition& binding) const {
    return binding.source == source && binding.destination == destination && binding.kind == kind;
  }
};

bool names_a_kind(const call& asked) { return asked["kind"] == "e" || asked["kind"] == "q"; }

response no_binding() { return error_response(404, "there is no such binding"); }

// Returns null if no binding has the key that the path names, or the user may not see its actor.
binding_ptr binding_in_path(const call& asked) {
  const auto where = find_topology(asked, asked["vhost"]);
  const ends between{asked};
  binding_ptr out;
  if (where == nullptr) return out;
  const auto look_at = [&](const binding_definition& each) {
    if (between.are_of(each) && properties_key(each.routing_key, each.arguments) == asked["key"])
      out = std::make_shared<binding_definition>(each);
  };
  if (between.source.empty() && where->find_queue(between.destination) != nullptr)
    look_at(given_to(between.destination));
  if (!between.source.empty()) where->for_each_binding(look_at);
  // Deleting a binding needs write on its destination, and not read.
  const bool may_delete = !asked.request.is_read() &&
                          asked.permissions(asked["vhost"])->allows(permission::write, between.destination);
  return out && !may_delete && visible_actors{asked}.hides(*where, *out) ? nullptr : out;
}

}  // namespace

json::object binding_as_json(const binding_definition& binding, const std::string& vhost) {
  auto out = entry_of(binding, vhost);
  out["properties_key"] = text_of(properties_key(binding.routing_key, binding.arguments));
  return out;
}

response list_bindings(const call& asked) {
  return bindings_that(asked, [](const auto&) { return true; });
}

response list_bindings_of_queue(const call& asked) {
  const auto where = find_topology(asked, asked["vhost"]);
  const auto& queue = asked["queue"];
  if (where == nullptr) return error_response(404, "there is no virtual host '" + asked["vhost"] + "'");
  return bindings_that(asked, [&](const binding_definition& each) {
    return each.kind == destination_kind::queue && each.destination == queue;
  });
}

response list_bindings_from_exchange(const call& asked) {
  const auto name = exchange_in_path(asked["exchange"]);
  return bindings_that(asked, [&](const binding_definition& each) { return each.source == name; });
}

response list_bindings_to_exchange(const call& asked) {
  const auto name = exchange_in_path(asked["exchange"]);
  return bindings_that(asked, [&](const binding_definition& each) {
    return each.kind == destination_kind::exchange && each.destination == name;
  });
}

response list_bindings_between(const call& asked) {
  if (!names_a_kind(asked)) return nothing_here(asked);
  return bindings_that(
      asked, [between = ends{asked}](const binding_definition& each) { return between.are_of(each); });
}

response show_binding(const call& asked) {
  const auto found = names_a_kind(asked) ? binding_in_path(asked) : nullptr;
  return found ? json_response(binding_as_json(*found, asked["vhost"])) : no_binding();
}

void add_binding(const call& asked, const responder& answer) {
  if (!names_a_kind(asked)) return answer(nothing_here(asked));
  const ends between{asked};
  if (between.source.empty())
    return answer(error_response(
        401, "bindings of the default exchange cannot be changed: every queue is bound to it by its name"));
  auto command =
      declaration(asked, "bindings",
                  {{"source", text_of(between.source)},
                   {"destination", text_of(between.destination)},
                   {"destination_type", between.kind == destination_kind::queue ? "queue" : "exchange"}});
  if (!command) return answer(error_response(command.error()));
  auto wanted = std::get<bind>(std::move(*command));
  const auto key = properties_key(wanted.routing_key, wanted.arguments);
  response made{
      201, {}, {}, {{"Location", percent_encoded(between.destination) + '/' + percent_encoded(key)}}};
  carry_out(asked, std::move(wanted), std::move(made), answer);
}

void erase_binding(const call& asked, const responder& answer) {
  const auto found = names_a_kind(asked) ? binding_in_path(asked) : nullptr;
  if (!found) return answer(no_binding());
  if (found->source.empty())
    return answer(error_response(401, "a queue cannot be unbound from the default exchange"));
  carry_out(asked,
            unbind{found->kind, found->source, found->destination, found->routing_key, found->arguments, {}},
            done(), answer);
}

}  // namespace posthorn::http
