#include "access/group_record.hpp"

#include "access/access_record.hpp"
#include "access/json_text.hpp"

namespace posthorn {

std::string group_record::name() const { return record_name(record_kind::group, std::to_string(id.value)); }

std::string group_record::text() const {
  boost::json::array stores, names;
  for (const auto store : founders) stores.emplace_back(store);
  for (const auto& kind : kinds) names.emplace_back(json_of_text(kind));
  boost::json::object out;
  out["id"] = id.value;
  out["home"] = home.value;
  out["size"] = size;
  out["founders"] = std::move(stores);
  out["adopts"] = adopts;
  out["only-at-home"] = is_only_at_home;
  out["kinds"] = std::move(names);
  return json_text(out);
}

result<group_record> group_record::of_text(std::string_view text) {
  const auto parsed = json_value(text);
  if (!parsed) return parsed.error();
  try {
    group_record out{{parsed->at("id").to_number<std::uint64_t>()},
                     {parsed->at("home").to_number<std::uint64_t>()},
                     parsed->at("size").to_number<unsigned>()};
    for (const auto& store : parsed->at("founders").as_array())
      out.founders.push_back(store.to_number<std::uint64_t>());
    out.adopts = parsed->at("adopts").as_bool();
    out.is_only_at_home = parsed->at("only-at-home").as_bool();
    for (const auto& kind : parsed->at("kinds").as_array())
      out.kinds.emplace_back(std::string_view{kind.as_string()});
    if (out.id == group_id{} || out.founders.empty()) return corrupted("a group has no id or no founder");
    return out;
  } catch (const std::exception&) {
    return corrupted("a field of a group is missing, or has the wrong type");
  }
}

}  // namespace posthorn
