#include "access/recovery_record.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"

namespace posthorn {

std::string keeping_name(const std::string& queue, unsigned number) {
  constexpr std::size_t name_size_max = 255;
  const auto ending = number == 1 ? std::string{".recovered"} : ".recovered." + std::to_string(number);
  return std::string{cut_between_characters(queue, name_size_max - ending.size())} + ending;
}

// The name of a queue may hold any octets, which a text of JSON cannot.
boost::json::value open_recovery::as_json() const {
  boost::json::array octets, nodes, ranges;
  for (const char one : name) octets.emplace_back(static_cast<unsigned char>(one));
  for (const auto node : awaited) nodes.emplace_back(node.value);
  for (const auto& range : taken.ranges())
    ranges.emplace_back(boost::json::array{range.first.value, range.last.value});
  boost::json::object out;
  out["vhost"] = json_of_text(vhost);
  out["name"] = std::move(octets);
  out["awaited"] = std::move(nodes);
  out["filling"] = filling.value;
  out["taken"] = std::move(ranges);
  out["taken-index"] = taken_index;
  return out;
}

open_recovery open_recovery::of_json(const boost::json::value& from) {
  open_recovery out{.vhost = std::string{std::string_view{from.at("vhost").as_string()}},
                    .filling = {from.at("filling").to_number<std::uint64_t>()},
                    .taken_index = from.at("taken-index").to_number<std::uint64_t>()};
  for (const auto& one : from.at("name").as_array())
    out.name += static_cast<char>(one.to_number<unsigned char>());
  for (const auto& node : from.at("awaited").as_array())
    out.awaited.insert({node.to_number<std::uint64_t>()});
  for (const auto& range : from.at("taken").as_array())
    out.taken.add({{range.at(0).to_number<std::uint64_t>()}, {range.at(1).to_number<std::uint64_t>()}});
  return out;
}

}  // namespace posthorn
