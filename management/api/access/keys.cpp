// The keys of encryption at rest. Responses contain their ids, and never a key, not even a wrapped one.
#include "base/master_keys.hpp"
#include "base/wrapped_key.hpp"
#include "broker/catalog/vhost_keys.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"

#include <utility>

namespace posthorn::http {

namespace {

boost::json::object node_keys_json(const member_keys& member) {
  boost::json::array masters;
  for (const auto id : member.masters) masters.emplace_back(key_name(id));
  boost::json::object out{{"name", text_of(member.node)}, {"master_key_in_use", nullptr}};
  out["master_keys"] = std::move(masters);
  if (member.stored) out["master_key_in_use"] = key_name(member.stored->master);
  return out;
}

boost::json::object vhost_key_json(const vhost_entry& entry) {
  boost::json::object out{{"name", text_of(entry.what.name)}, {"encrypted", entry.is_encrypted()}};
  if (!entry.key) return out;
  const auto id = entry.key->id();
  out["key"] = key_name(id.root);
  out["generation"] = id.generation;
  out["master_key"] = key_name(id.master);
  return out;
}

void change_keys(const call& asked, result<edit_keys> command, const responder& answer) {
  if (!command) return answer(error_response(command.error()));
  change(asked, std::move(*command), answer);
}

}  // namespace

response list_keys(const call& asked) {
  std::vector<member_keys> members;
  asked.node.administration.list_keys(members);
  boost::json::array nodes, vhosts;
  for (const auto& member : members) nodes.emplace_back(node_keys_json(member));
  for (const auto& entry : asked.access->vhosts()) vhosts.emplace_back(vhost_key_json(*entry));
  boost::json::object out;
  out["nodes"] = std::move(nodes);
  out["vhosts"] = std::move(vhosts);
  return json_response(out);
}

void rotate_key(const call& asked, const responder& answer) {
  change_keys(asked, asked.node.administration.plan_rotation(asked["vhost"]), answer);
}

void rewrap_keys(const call& asked, const responder& answer) {
  change_keys(asked, asked.node.administration.plan_rewrap(), answer);
}

}  // namespace posthorn::http
