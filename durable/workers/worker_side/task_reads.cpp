#include "durable/workers/worker_side/task_reads.hpp"

#include "base/url.hpp"

#include <algorithm>

namespace posthorn::workers {

std::string task_reads::key() {
  const auto value = task_.read({{"what", "key"}, {"at", at_}});
  return std::string{fields{value}.text("key")};
}

std::optional<std::vector<std::byte>> task_reads::get(std::string_view map, std::string_view key) {
  const auto value =
      task_.read({{"what", "get"}, {"at", at_}, {"map", percent_encode(map)}, {"key", percent_encode(key)}});
  if (!fields{value}.has("body")) return std::nullopt;
  const auto body = fields{value}.body("body");
  return std::vector<std::byte>{body.begin(), body.end()};
}

std::vector<raw_turn::map_entry> task_reads::page(std::string_view map, std::string_view after,
                                                  std::size_t count) {
  std::vector<raw_turn::map_entry> out;
  for (bool has_more = true; has_more && out.size() < count;) {
    const auto value = task_.read({{"what", "page"},
                                   {"at", at_},
                                   {"map", percent_encode(map)},
                                   {"after", percent_encode(out.empty() ? after : out.back().key)},
                                   {"count", std::min<std::size_t>(count - out.size(), UINT32_MAX)}});
    const auto& keys = value.head.at("keys").as_array();
    for (std::size_t n = 0; n < keys.size(); ++n) {
      auto key = percent_decode(keys[n].as_string());
      if (!key) throw invalid_item{"the node has sent an invalid key"};
      const auto body = std::as_bytes(std::span{value.bodies.at(n)});
      out.push_back({std::move(*key), {body.begin(), body.end()}});
    }
    has_more = !keys.empty() && fields{value}.flag("more");
  }
  return out;
}

}  // namespace posthorn::workers
