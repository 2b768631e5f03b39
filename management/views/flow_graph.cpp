#include "management/views/flow_graph.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <numeric>
#include <tuple>
#include <unordered_set>
#include <utility>

namespace posthorn::http {
namespace {

constexpr std::size_t no_flow_box = SIZE_MAX;

std::size_t index_of_role(flow_role role) { return static_cast<std::size_t>(role); }

// Every node has the same exchanges, topics and kinds, but its own queues and connections.
bool is_on_every_node(flow_role role) {
  return role == flow_role::exchange || role == flow_role::topic || role == flow_role::actor;
}

bool is_name_separator(char c) {
  const auto byte = static_cast<unsigned char>(c);
  const bool is_letter = (byte | 0x20) >= 'a' && (byte | 0x20) <= 'z';
  return byte < 0x80 && !is_letter && (c < '0' || c > '9');
}

std::size_t end_of_word(std::string_view name, std::size_t from) {
  while (from < name.size() && !is_name_separator(name[from])) ++from;
  return from;
}

// "worker17" becomes "worker*". Any other word with a digit becomes "*", and so does a whole UUID.
std::string without_numbers(std::string_view name) {
  constexpr std::string_view digits = "0123456789", hex_digits = "0123456789abcdefABCDEF",
                             generated = "amq.gen-";
  if (name.starts_with(generated)) return std::string{generated} + '*';
  std::string out;
  for (std::size_t at = 0; at < name.size();) {
    const auto word = name.substr(at, end_of_word(name, at) - at);
    if (word.empty()) {
      out += name[at++];
      continue;
    }
    at += word.size();
    const auto digit = word.find_first_of(digits);
    const bool is_hex = word.find_first_not_of(hex_digits) == word.npos;
    const bool continues_id = out.ends_with("*-") && is_hex && (digit != word.npos || word.size() == 4);
    if (continues_id) {
      out.pop_back();
    } else if (digit == word.npos) {
      out += word;
    } else {
      const bool is_numbered =
          word.find_first_not_of(digits, digit) == word.npos && !(is_hex && word.size() >= 8);
      out.append(is_numbered ? word.substr(0, digit) : "") += '*';
    }
  }
  return out;
}

std::string first_words(std::string pattern, int count) {
  std::size_t at = 0;
  for (; count > 0; --count) {
    at = end_of_word(pattern, at);
    if (at == pattern.size()) return pattern;
    if (pattern[at++] == '*') return pattern.substr(0, at);
  }
  return pattern.substr(0, at) + '*';
}

bool fits_flow_pattern(std::string_view name, std::string_view pattern) {
  const auto head = pattern.substr(0, pattern.find('*')), tail = pattern.substr(pattern.rfind('*') + 1);
  if (name.size() < head.size() + tail.size() || !name.starts_with(head) || !name.ends_with(tail))
    return false;
  name = name.substr(head.size(), name.size() - head.size() - tail.size());
  pattern = pattern.substr(head.size() + 1, pattern.size() - head.size() - tail.size() - 1);
  while (!pattern.empty()) {
    const auto piece = pattern.substr(0, pattern.find('*'));
    const auto found = name.find(piece);
    if (found == name.npos) return false;
    name.remove_prefix(found + piece.size());
    pattern.remove_prefix(piece.size() + 1);
  }
  return true;
}

// The part of a graph that a filter leaves: the matches, their neighbours, and the publishers of their exchanges.
struct flow_selection {
  std::vector<bool> is_match, is_shown;
  std::vector<flow_link> links;
};

flow_selection selection_of(const flow_graph& graph, const flow_filter& filter) {
  flow_selection out;
  for (const auto& box : graph.boxes) out.is_match.push_back(filter.matches(box.key));
  out.is_shown = out.is_match;
  std::vector<bool> feeds_match(graph.boxes.size());
  for (const auto& link : graph.links) {
    if (out.is_match[link.to] && graph.boxes[link.from].key.role == flow_role::exchange)
      feeds_match[link.from] = true;
  }
  for (const auto& link : graph.links) {
    if (!out.is_match[link.from] && !out.is_match[link.to] && !feeds_match[link.to]) continue;
    out.links.push_back(link);
    out.is_shown[link.from] = true;
    out.is_shown[link.to] = true;
  }
  return out;
}

std::vector<double> traffic_of(const flow_graph& graph) {
  std::vector<double> out(graph.boxes.size());
  for (const auto& link : graph.links) {
    out[link.from] += link.rate;
    out[link.to] += link.rate;
  }
  return out;
}

// A few messages are only on their way, and would make the order flicker.
std::uint64_t backlog_in(std::uint64_t waiting) { return waiting < flow_backlog_min ? 0 : waiting; }

// Rates are compared by their order of magnitude, for the same reason.
int magnitude_of(double rate) {
  return rate <= 0 ? 0 : 1 + static_cast<int>(std::log10(std::max(rate, 1.0)));
}

void keep_worst(std::vector<flow_outline::candidate>& all, const flow_filter& filter) {
  const auto count = std::min(all.size(), filter.is_set() ? flow_boxes_max : flow_worst_max);
  const auto end = all.begin() + static_cast<std::ptrdiff_t>(count);
  std::partial_sort(all.begin(), end, all.end(), [&filter](const auto& a, const auto& b) {
    const std::tuple left{a.key.name == filter.name, backlog_in(a.waiting), magnitude_of(a.rate)};
    const std::tuple right{b.key.name == filter.name, backlog_in(b.waiting), magnitude_of(b.rate)};
    return left != right ? left > right : a.key < b.key;
  });
  all.erase(end, all.end());
}

// Builds a graph in which several boxes of other graphs may become one.
class flow_folder {
public:
  explicit flow_folder(bool are_parts_of_nodes = false) : are_parts_of_nodes_{are_parts_of_nodes} {}

  // `pattern_for` returns the pattern of a box's group, an empty one to keep it alone, or nullopt to drop it.
  void add(const std::vector<flow_box>& boxes, const std::vector<flow_link>& links,
           const std::function<std::optional<std::string>(std::size_t)>& pattern_for) {
    std::vector<std::size_t> places(boxes.size(), no_flow_box);
    for (std::size_t i = 0; i < boxes.size(); ++i) {
      if (auto pattern = pattern_for(i)) places[i] = add_box(boxes[i], std::move(*pattern));
    }
    for (const auto& link : links) {
      if (places[link.from] != no_flow_box && places[link.to] != no_flow_box)
        rates_[{places[link.from], places[link.to]}] += link.rate;
    }
  }

  flow_graph finish() && {
    for (const auto& [ends, rate] : rates_) graph_.links.push_back({ends.first, ends.second, rate});
    return std::move(graph_);
  }

private:
  std::size_t add_box(const flow_box& box, std::string pattern) {
    const auto role = box.key.role;
    auto key = pattern.empty() ? flow_key{role, box.key.vhost, box.key.name}
                               : flow_key{.role = role, .pattern = std::move(pattern)};
    const auto [place, is_new] = places_.try_emplace(std::move(key), graph_.boxes.size());
    if (is_new) {
      graph_.boxes.emplace_back(box).key.pattern = place->first.pattern;
      return place->second;
    }
    auto& sum = graph_.boxes[place->second];
    if (sum.key.name != box.key.name || sum.key.vhost != box.key.vhost) sum.key = place->first;
    sum.count = are_parts_of_nodes_ && is_on_every_node(role) ? std::max(sum.count, box.count)
                                                              : sum.count + box.count;
    sum.waiting += box.waiting;
    sum.consumers += box.consumers;
    sum.growth += box.growth;
    sum.failures += box.failures;
    sum.is_activity = sum.is_activity || box.is_activity;
    sum.is_stream = sum.is_stream || box.is_stream;
    sum.lacks_worker = sum.lacks_worker || box.lacks_worker;
    sum.lag_ms = std::max(sum.lag_ms, box.lag_ms);
    sum.processes += box.processes;
    sum.processes_down += box.processes_down;
    sum.service = std::max(sum.service, box.service);
    return place->second;
  }

  const bool are_parts_of_nodes_;
  flow_graph graph_;
  std::map<flow_key, std::size_t> places_;
  std::map<std::pair<std::size_t, std::size_t>, double> rates_;
};

// An idle binding is worth a line only if no messages reach its queue in another way.
void drop_idle_bindings(flow_graph& graph) {
  std::vector<bool> is_fed(graph.boxes.size());
  for (const auto& link : graph.links) {
    if (link.rate > 0) is_fed[link.to] = true;
  }
  std::erase_if(graph.links, [&graph, &is_fed](const flow_link& link) {
    return link.rate <= 0 && is_fed[link.to] && graph.boxes[link.from].key.role == flow_role::exchange;
  });
}

// Returns the pattern of each box in the map: its own, "*" beyond the limit of its role, or nullopt to drop it.
std::vector<std::optional<std::string>> limited_patterns(const flow_graph& graph, const flow_plan& plan) {
  const auto traffic = traffic_of(graph);
  std::vector<bool> is_linked(graph.boxes.size());
  for (const auto& link : graph.links) {
    is_linked[link.from] = true;
    is_linked[link.to] = true;
  }
  const auto rank = [&graph, &plan, &traffic](std::size_t i) {
    const auto& box = graph.boxes[i];
    return std::tuple{plan.alone.contains(box.key), backlog_in(box.waiting), magnitude_of(traffic[i]),
                      box.count};
  };
  std::vector<std::size_t> order(graph.boxes.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::sort(order.begin(), order.end(), [&graph, &rank](std::size_t a, std::size_t b) {
    return rank(a) != rank(b) ? rank(a) > rank(b) : graph.boxes[a].key < graph.boxes[b].key;
  });
  const auto boxes_max = flow_boxes_max * (plan.filter.is_set() ? 2 : 1);
  std::array<std::size_t, flow_role_names.size()> shown{};
  std::vector<std::optional<std::string>> out(graph.boxes.size());
  for (const auto i : order) {
    const auto& box = graph.boxes[i];
    const bool is_unused = box.key.role == flow_role::exchange && !is_linked[i] && box.waiting == 0;
    if (is_unused && !plan.alone.contains(box.key)) continue;
    out[i] = ++shown[index_of_role(box.key.role)] < boxes_max ? box.key.pattern : "*";
  }
  return out;
}

flow_level level_for(const std::array<std::size_t, 4>& patterns) {
  if (patterns.front() <= flow_boxes_max) return flow_level::name;
  // A coarser level has to halve the number of boxes to be worth its loss of detail.
  const auto enough = std::min(flow_groups_max, std::max(flow_boxes_max, 2 * patterns.back()));
  for (std::size_t level = 1; level < patterns.size(); ++level) {
    if (patterns[level] <= enough) return static_cast<flow_level>(level);
  }
  return flow_level::all;
}

}  // namespace

bool flow_filter::matches(const flow_key& key) const {
  if (role && *role != key.role) return false;
  return name.find('*') == name.npos ? key.name.find(name) != name.npos : fits_flow_pattern(key.name, name);
}

std::string flow_pattern_of(std::string_view name, flow_level level) {
  switch (level) {
    case flow_level::name: return std::string{name};
    case flow_level::numbers: return without_numbers(name);
    case flow_level::two_words: return first_words(without_numbers(name), 2);
    case flow_level::one_word: return first_words(without_numbers(name), 1);
    case flow_level::all: break;
  }
  return "*";
}

flow_graph with_roles(const flow_graph& sampled, bool has_all_roles) {
  flow_graph out;
  out.boxes.reserve(sampled.boxes.size());
  std::vector<std::size_t> places;
  for (const auto& box : sampled.boxes) {
    const bool is_kept = has_all_roles ? !box.part_of : box.key.role <= flow_role::consumer;
    places.push_back(is_kept ? out.boxes.size() : no_flow_box);
    if (is_kept) out.boxes.push_back(box);
  }
  for (std::size_t i = 0; has_all_roles && i < places.size(); ++i) {
    const auto& box = sampled.boxes[i];
    if (!box.part_of) continue;
    places[i] = places[*box.part_of];
    out.boxes[places[i]].waiting += box.waiting;
  }
  for (const auto& link : sampled.links) {
    const auto from = places[link.from], to = places[link.to];
    const bool is_within_topic = from == to && link.from != link.to;
    if (from != no_flow_box && to != no_flow_box && !is_within_topic)
      out.links.push_back({from, to, link.rate});
  }
  return out;
}

flow_outline outline_of(const flow_graph& graph, const flow_filter& filter) {
  const auto selected = selection_of(graph, filter);
  const auto traffic = traffic_of(graph);
  flow_outline out;
  std::array<std::array<std::unordered_set<std::string>, 3>, flow_role_names.size()> seen;
  for (std::size_t i = 0; i < graph.boxes.size(); ++i) {
    if (!selected.is_shown[i]) continue;
    const auto& box = graph.boxes[i];
    if (filter.is_set() ? selected.is_match[i] : backlog_in(box.waiting) != 0)
      out.candidates.push_back({box.key, box.waiting, traffic[i]});
    auto& counts = out.patterns[index_of_role(box.key.role)];
    // A queue of another node is counted there.
    if (box.key.role != flow_role::queue || box.count != 0 || filter.is_set())
      counts[0] = std::min(counts[0] + 1, flow_groups_max + 1);
    auto& patterns = seen[index_of_role(box.key.role)];
    auto pattern = without_numbers(box.key.name);
    if (patterns[0].contains(pattern)) continue;
    const std::array<std::string, 3> by_level{pattern, first_words(pattern, 2), first_words(pattern, 1)};
    for (std::size_t level = 0; level < by_level.size(); ++level) {
      if (patterns[level].size() <= flow_groups_max) patterns[level].insert(by_level[level]);
      counts[level + 1] = patterns[level].size();
    }
  }
  keep_worst(out.candidates, filter);
  return out;
}

flow_plan plan_of(const std::vector<flow_outline>& outlines, flow_filter filter) {
  flow_plan out{.filter = std::move(filter)};
  for (std::size_t role = 0; role < flow_role_names.size(); ++role) {
    std::array<std::size_t, 4> patterns{};
    for (const auto& one : outlines) {
      for (std::size_t level = 0; level < patterns.size(); ++level) {
        const auto more = one.patterns[role][level];
        const bool adds_up = level == 0 && !is_on_every_node(static_cast<flow_role>(role));
        patterns[level] = adds_up ? patterns[level] + more : std::max(patterns[level], more);
      }
    }
    out.levels[role] = level_for(patterns);
  }
  std::vector<flow_outline::candidate> all;
  for (const auto& one : outlines) {
    for (const auto& more : one.candidates) {
      const auto same =
          std::find_if(all.begin(), all.end(), [&more](const auto& c) { return c.key == more.key; });
      auto& sum = same != all.end() ? *same : all.emplace_back(flow_outline::candidate{more.key});
      sum.waiting += more.waiting;
      sum.rate += more.rate;
    }
  }
  keep_worst(all, out.filter);
  for (auto& one : all) out.alone.insert(std::move(one.key));
  return out;
}

flow_graph grouped(const flow_graph& graph, const flow_plan& plan) {
  const auto selected = selection_of(graph, plan.filter);
  std::array<std::unordered_set<std::string>, flow_role_names.size()> seen;
  flow_folder folder;
  folder.add(graph.boxes, selected.links, [&](std::size_t i) -> std::optional<std::string> {
    const auto& key = graph.boxes[i].key;
    if (!selected.is_shown[i]) return std::nullopt;
    if (plan.alone.contains(key)) return "";
    const auto level = plan.levels[index_of_role(key.role)];
    auto pattern = flow_pattern_of(key.name, level);
    // The plan may be out of date, or made without this node.
    auto& patterns = seen[index_of_role(key.role)];
    if (patterns.size() == flow_groups_max && !patterns.contains(pattern)) return "*";
    patterns.insert(pattern);
    return level == flow_level::name ? "" : pattern;
  });
  return std::move(folder).finish();
}

flow_graph merged(const std::vector<flow_graph>& parts, const flow_plan& plan) {
  flow_folder of_nodes{true};
  for (const auto& part : parts)
    of_nodes.add(part.boxes, part.links, [&part](std::size_t i) { return part.boxes[i].key.pattern; });
  auto whole = std::move(of_nodes).finish();
  drop_idle_bindings(whole);
  const auto patterns = limited_patterns(whole, plan);
  flow_folder limited;
  limited.add(whole.boxes, whole.links, [&patterns](std::size_t i) { return patterns[i]; });
  auto out = std::move(limited).finish();
  for (auto& box : out.boxes) {
    if (!box.key.name.empty()) box.key.pattern.clear();  // a group of one is that object
  }
  return out;
}

}  // namespace posthorn::http
