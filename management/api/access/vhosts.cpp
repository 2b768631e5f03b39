// Virtual hosts, as in RabbitMQ. A PUT with the query `if-new`, which is Posthorn's own, is refused when there is one of that
// name.
#include "access/directory_admin.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/views/json_body.hpp"
#include "management/views/rated_counter.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {

namespace json = boost::json;

namespace {

json::object shown(const vhost_entry& entry, const call& asked) {
  const auto& v = entry.what;
  json::object metadata{{"description", text_of(v.description)}, {"tags", list_of(v.tags)}};
  json::object out{
      {"name", text_of(v.name)},
      {"description", text_of(v.description)},
      {"tags", list_of(v.tags)},
      {"tracing", asked.node.administration.is_traced(v.name)},
      {"protected_from_deletion", v.is_protected},
      {"encrypted", entry.is_encrypted()},
      {"cluster_state", {{text_of(asked.node.broker.node_name()), entry.closing ? "stopping" : "running"}}}};
  for (const auto& member : other_members(asked))
    out["cluster_state"].as_object()[member.name] = member.is_running ? "running" : "nodedown";
  const auto type = text_of(v.default_queue_type.value_or("classic"));
  metadata["default_queue_type"] = type;
  out["default_queue_type"] = type;
  if (v.is_protected) metadata["protected_from_deletion"] = true;
  out["metadata"] = std::move(metadata);
  const auto its = asked.node.broker.vhost_totals(v.name);
  add_figure(out, {"messages", "messages_details"}, its.messages());
  add_figure(out, {"messages_ready", "messages_ready_details"}, its.ready);
  add_figure(out, {"messages_unacknowledged", "messages_unacknowledged_details"}, its.unacknowledged);
  json::object passed;
  add_figures(passed, queue_figure_names, its.passed);
  out["message_stats"] = std::move(passed);
  return out;
}

// A command line without a user acts as guest where it cannot read the data directory. Its scripts get the same
// result where it can.
std::string creator_of_vhost(const call& asked) {
  const auto guest = asked.who->name == directory_admin_name ? asked.access->users().find("guest") : nullptr;
  return guest && guest->may_administer() ? guest->name : asked.account();
}

}  // namespace

response list_vhosts(const call& asked) {
  std::vector<json::object> out;
  for (const auto& entry : asked.access->vhosts()) {
    if (!entry->closing && asked.may_see(entry->what.name)) out.push_back(shown(*entry, asked));
  }
  return object_list(asked.request.query, out);
}

response show_vhost(const call& asked) {
  const auto& name = asked["vhost"];
  const auto found = asked.access->find_vhost(name);
  if (!found || !asked.may_see(name)) {
    return error_response(404, "there is no virtual host '" + name + "'");
  }
  return json_response(shown(*found, asked));
}

void delete_vhost(const call& asked, const responder& answer) {
  const auto found = asked.access->find_vhost(asked["vhost"]);
  if (found && found->what.is_protected) {
    return answer(error_response(412, "the virtual host '" + asked["vhost"] +
                                          "' is protected: first send DELETE …/deletion/protection"));
  }
  change(asked, close_vhost{asked["vhost"]}, answer);
}

void protect_vhost(const call& asked, const responder& answer) {
  const auto& name = asked["vhost"];
  if (!asked.access->find_vhost(name))
    return answer(error_response(404, "there is no virtual host '" + name + "'"));
  put_vhost command;
  command.name = name;
  command.is_protected = asked.request.method == "POST";
  change(asked, std::move(command), answer);
}

// One that failed is started again by its supervisor.
response start_vhost(const call& asked) {
  const auto node = asked.node.broker.node_name();
  if (!asked.access->find_vhost(asked["vhost"]) || asked["node"] != node)
    return error_response(404, "there is no such virtual host on a node of this name");
  return done();
}

void set_vhost(const call& asked, const responder& answer) {
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  if (const auto sound = check_texts(*fields, {"description", "default_queue_type"}); !sound) {
    return answer(error_response(sound.error()));
  }
  std::optional<bool> tracing;
  if (const auto* const given = fields->if_contains("tracing"); given != nullptr) {
    if (given->is_bool()) tracing = given->get_bool();
    if (given->is_string() && (given->get_string() == "true" || given->get_string() == "false"))
      tracing = given->get_string() == "true";
    if (!tracing) return answer(error_response(400, "the field 'tracing' must be true or false"));
  }
  auto tags = tags_in(*fields);
  if (!tags) return answer(error_response(tags.error()));
  const auto& name = asked["vhost"];
  put_vhost command;
  command.name = name;
  command.if_new = asked.request.query == "if-new";
  command.tags = std::move(*tags);
  command.description = text_in(*fields, "description");
  command.default_queue_type = text_in(*fields, "default_queue_type");
  // Whoever makes a virtual host may use it, as in RabbitMQ. An external user's rights come only from its back end.
  const bool is_new = asked.access->find_vhost(name) == nullptr;
  asked.node.administration.change(
      std::move(command), [&node = asked.node.administration, name, answer, is_new, tracing,
                           user = creator_of_vhost(asked)](const result<access_answer>& done) {
        if (done && tracing) node.trace(name, *tracing);
        if (!done || !is_new || is_external_account(user)) return answer(response_to(done));
        const auto outcome = *done;
        node.change(put_permissions{user, name, {".*", ".*", ".*"}},
                    [answer, outcome](const auto&) { answer(response_to(outcome)); });
      });
}

}  // namespace posthorn::http
