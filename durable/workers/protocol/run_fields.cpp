#include "durable/workers/protocol/run_fields.hpp"

#include "base/readable_text.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/message_tree.hpp"

#include <capnp/any.h>

#include <algorithm>
#include <charconv>

namespace posthorn::workers {

namespace {

workflows::value_ptr copied_value(std::uint64_t type, std::span<const std::byte> body) {
  return std::make_shared<const workflows::value>(workflows::value{type, {body.begin(), body.end()}});
}

}  // namespace

workflows::step_kind step_kind_in(const fields& entry) {
  const auto name = entry.text("kind");
  const auto* const found = std::ranges::find(workflows::step_table, name, &workflows::step_traits::name);
  if (found == workflows::step_table.end())
    throw invalid_item{"this version knows no step of the kind " +
                       in_quotes(cut_between_characters(name, 100))};
  return static_cast<workflows::step_kind>(found - workflows::step_table.begin());
}

std::uint64_t type_id_in(const fields& from, std::string_view field) {
  const auto digits = from.text_or(field, "0");
  const auto* const end = digits.data() + digits.size();
  std::uint64_t out = 0;
  if (const auto read = std::from_chars(digits.data(), end, out); read.ec != std::errc{} || read.ptr != end)
    throw invalid_item{"the field " + in_quotes(field) + " must be a type id in decimal digits"};
  return out;
}

workflows::value_ptr flat_message_in(const fields& from, std::string_view field,
                                     std::string_view type_field) {
  const auto invalid = [field](const std::string& why) {
    return invalid_item{"the message in the field " + in_quotes(field) + ' ' + why};
  };
  auto out = copied_value(type_id_in(from, type_field), from.body(field));
  if (out->type == 0) throw invalid("has no type id");
  if (const auto checked = check_tree(out->body); !checked) throw invalid(checked.error().text);
  try {
    (void)workflows::record_reader(out->body).getRoot<capnp::AnyStruct>();
  } catch (const std::exception&) {
    throw invalid("has no struct as its root");
  }
  return out;
}

workflows::value_ptr recorded_value_in(const fields& from, std::string_view field,
                                       std::string_view type_field) {
  return type_id_in(from, type_field) == 0 ? copied_value(0, from.body(field))
                                           : flat_message_in(from, field, type_field);
}

}  // namespace posthorn::workers
