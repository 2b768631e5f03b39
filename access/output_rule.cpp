#include "access/output_rule.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"

namespace posthorn {

result<void> check_output_rule(std::string_view name, const output_rule& rule) {
  constexpr std::int64_t size_min = 1024, size_max = std::int64_t{256} << 20;
  constexpr std::int64_t century = std::int64_t{36'525} * 86'400'000;
  if (name.empty() || name.size() > output_rule::name_size_max || name.find('\0') != std::string_view::npos) {
    return refused("the name of an output must have 1 to " + std::to_string(output_rule::name_size_max) +
                   " bytes, none of them zero");
  }
  if (rule.keep < 0 || rule.keep > century)
    return refused("the output " + in_quotes(name) + " can keep its values for 0 ms to 100 years");
  if (rule.size_max < size_min || rule.size_max > size_max)
    return refused("the size limit of the output " + in_quotes(name) + " must be between 1 KiB and 256 MiB");
  return {};
}

std::string problem_of_output_value(std::string_view json) {
  if (json.size() > output_rule::value_size_max) {
    return "has " + std::to_string(json.size()) + " bytes, and the limit is " +
           std::to_string(output_rule::value_size_max) + ": write it in smaller parts";
  }
  if (is_valid_json(json, output_rule::value_depth_max)) return {};
  return "must be JSON of at most " + std::to_string(output_rule::value_depth_max) + " levels";
}

std::string problem_of_write(std::string_view kind, const output_rules& declared, std::string_view name,
                             std::string_view json) {
  if (!declared.contains(name)) {
    return "the kind " + in_quotes(kind) + " has no output " + in_quotes(shortened(name)) +
           ": declare it in the kind's outputs";
  }
  const auto why = problem_of_output_value(json);
  return why.empty() ? why : "a value of the output " + in_quotes(name) + ' ' + why;
}

}  // namespace posthorn
