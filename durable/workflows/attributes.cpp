#include "durable/workflows/attributes.hpp"
#include "base/readable_text.hpp"

namespace posthorn::workflows {

result<attribute_map> with_changes(attribute_map attributes, const attribute_changes& changes) {
  constexpr std::string_view allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-";
  for (const auto& [name, text] : changes) {
    if (name.empty() || name.size() > attribute_name_size_max || name.find_first_not_of(allowed) != name.npos)
      return refused("the name of the attribute " + in_quotes(cut_between_characters(name, 100)) +
                     " must have 1 to " + std::to_string(attribute_name_size_max) +
                     " letters, digits, '_', '.' or '-'");
    if (text && text->size() > attribute_size_max)
      return refused("the attribute " + in_quotes(name) + " exceeds " + std::to_string(attribute_size_max) +
                     " bytes");
    attributes.erase(name);
    if (text) attributes.emplace(name, *text);
  }
  if (attributes.size() > attributes_max)
    return refused("a run may have " + std::to_string(attributes_max) + " attributes");
  return attributes;
}

}  // namespace posthorn::workflows
