#include "management/api/core/internal_access.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "management/api/core/json_answer.hpp"
#include "net/http/query.hpp"

namespace posthorn::http {

bool is_internal_path(std::string_view path) {
  const auto parts = path_segments(path);
  return parts && parts->size() > 1 && (*parts)[0] == "actors" && is_internal_actor((*parts)[1]);
}

std::optional<response> refusal_of_internal(const call& asked, std::string_view name) {
  constexpr std::string_view dead_letters = ".dead";
  if (name.ends_with(dead_letters)) name.remove_suffix(dead_letters.size());
  if (!is_internal_actor(name) || asked.who->may_administer()) return std::nullopt;
  return error_response(401, internal_access_refused);
}

std::optional<response> refusal_of_internal(const call& asked) {
  if (const auto* const queue = asked.find("queue")) return refusal_of_internal(asked, *queue);
  const auto path = path_segments(asked.request.path);
  if (asked.who->may_administer() || !path || path->size() < 2 || (*path)[1] != "actors") return std::nullopt;
  const auto query = parse_query(asked.request.query);
  if (!query) return error_response(query.error());
  for (const auto& [key, value] : *query) {
    const bool is_name = key == "name" || key == "prefix" || key == "kind";
    if ((is_name && is_internal_actor(value)) || (key == "path" && is_internal_path(value)))
      return error_response(401, internal_access_refused);
  }
  return std::nullopt;
}

}  // namespace posthorn::http
