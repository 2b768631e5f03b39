#include "access/links/parameter_reader.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "access/definitions/topology_definitions.hpp"
#include "base/closest_word.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn {

// RabbitMQ writes an empty object as an empty list.
parameter_reader::parameter_reader(const boost::json::value& value) : fields_{value.if_object()} {
  if (fields_ == nullptr && !is_none(&value)) reject("the value must be an object");
}

const boost::json::value* parameter_reader::find(const std::string& key) {
  known_.push_back(key);
  const auto* value = fields_ != nullptr ? fields_->if_contains(key) : nullptr;
  return value == nullptr || value->is_null() ? nullptr : value;
}

void parameter_reader::require(const std::string& key) {
  if (find(key) == nullptr) reject(key + " is missing");
}

std::optional<std::string> parameter_reader::name(const std::string& key, std::size_t size_max) {
  const auto* value = find(key);
  if (value == nullptr) return std::nullopt;
  if (value->is_string() && value->get_string().size() <= size_max)
    return std::string{std::string_view{value->get_string()}};
  reject(key + " must be a string of at most " + std::to_string(size_max) + " bytes");
  return std::nullopt;
}

std::optional<std::string> parameter_reader::one_of(const std::string& key,
                                                    std::initializer_list<std::string_view> words) {
  if (find(key) == nullptr) return std::nullopt;
  std::string listed;
  for (const auto word : words) {
    if (says(*fields_, key, word)) return std::string{word};
    listed.append(listed.empty() ? "" : ", ").append(word);
  }
  reject(key + " must be one of: " + listed);
  return std::nullopt;
}

std::optional<std::int64_t> parameter_reader::number(const std::string& key, std::int64_t least,
                                                     std::int64_t most) {
  const auto* value = find(key);
  if (value == nullptr) return std::nullopt;
  if (const auto out = whole_number(*value); out && *out >= least && *out <= most) return out;
  reject(key + " must be an integer from " + std::to_string(least) +
         (most == INT64_MAX ? " up" : " to " + std::to_string(most)));
  return std::nullopt;
}

std::optional<bool> parameter_reader::flag(const std::string& key) {
  const auto* value = find(key);
  if (value == nullptr) return std::nullopt;
  if (value->is_bool()) return value->get_bool();
  reject(key + " must be true or false");
  return std::nullopt;
}

std::optional<field_table> parameter_reader::table(const std::string& key) {
  const auto* value = find(key);
  if (is_none(value)) return std::nullopt;
  if (auto out = value->is_object() ? table_of(value->get_object()) : std::nullopt) {
    std::string encoded;
    encode_table(*out, encoded);
    if (check_table(std::as_bytes(std::span{encoded}).subspan(sizeof(std::uint32_t)))) return out;
  }
  reject(key + " must be an object that fits an AMQP table");
  return std::nullopt;
}

std::vector<link_uri> parameter_reader::uris(const std::string& key, std::string_view default_vhost,
                                             bool is_amqp10) {
  std::vector<link_uri> out;
  const auto* value = find(key);
  if (value == nullptr) return out;
  const auto* list = value->if_array();
  const auto all = list != nullptr ? std::span{list->data(), list->size()} : std::span{value, 1};
  if (all.empty()) reject(key + " must contain at least one URI");
  for (const auto& one : all) {
    if (!one.is_string()) {
      reject(key + " must be a string or a list of strings");
    } else if (auto uri = parse_link_uri(one.get_string(), default_vhost, is_amqp10)) {
      out.push_back(std::move(*uri));
    } else {
      reject(key + " is not a valid URI: " + uri.error().text);
    }
  }
  return out;
}

void parameter_reader::reject(std::string reason) {
  constexpr std::size_t reasons_max = 5;
  if (reasons_.size() < reasons_max) reasons_.push_back(std::move(reason));
}

result<void> parameter_reader::finish() {
  static const boost::json::object no_fields;
  for (const auto& field : fields_ != nullptr ? *fields_ : no_fields) {
    const std::string_view key = field.key();
    if (std::find(known_.begin(), known_.end(), key) != known_.end()) continue;
    // A key may be a misplaced URI.
    const auto shown = shortened(key.substr(0, key.find(':')));
    const auto meant = closest_word(shown, known_);
    reject("the key " + in_quotes(shown) + " is not known" +
           (meant.empty() ? "" : " (did you mean " + in_quotes(meant) + "?)"));
    break;
  }
  if (reasons_.empty()) return {};
  std::string text;
  for (const auto& reason : reasons_) text.append(text.empty() ? "" : "; ").append(reason);
  return refused(std::move(text));
}

}  // namespace posthorn
