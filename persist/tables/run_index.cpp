#include "persist/tables/run_index.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"

#include <algorithm>
#include <list>

namespace posthorn {

namespace {

constexpr std::size_t run_number_size = sizeof(std::uint64_t), run_terms_offset = 1 + 2 * run_number_size;
constexpr std::uint64_t term_of_all_runs = 0;

// A later time sorts first.
std::string inverted_time(std::int64_t time) {
  std::string out;
  big_endian::append(out, ~static_cast<std::uint64_t>(time));
  return out;
}

std::int64_t read_inverted_time(std::string_view bytes) {
  return static_cast<std::int64_t>(~id_key::read(as_key(bytes)));
}

// The term comes first, so that the few rows of one customer share a page.
std::string run_list_key(std::string_view prefix, std::uint64_t term, run_order order, std::uint8_t state) {
  auto key = name_key(name_key(prefix, run_index_name), {});
  big_endian::append(key, term);
  key += static_cast<char>(order);
  key += static_cast<char>(state);
  return key;
}

// The rows of the runs whose entries are newer than the tables.
class changed_run_rows {
public:
  changed_run_rows(const run_scan& scan, const changed_runs& runs) : order_{scan.order}, runs_{runs} {
    for (const auto& [id, value] : runs) {
      for (auto& key : run_row_keys(scan.prefix + std::string{id}, value)) keys_.push_back(std::move(key));
    }
    std::ranges::sort(keys_);
  }

  // Returns the first position in the list that is not before `from`.
  [[nodiscard]] std::optional<std::string_view> seek(const std::string& list, const std::string& from) const {
    if (keys_.empty()) return std::nullopt;
    const auto found = std::ranges::lower_bound(keys_, list + from);
    if (found == keys_.end() || !found->starts_with(list)) return std::nullopt;
    return std::string_view{*found}.substr(list.size());
  }
  [[nodiscard]] bool hides(std::string_view position) const {
    const auto run = runs_.empty() ? std::nullopt : run_position::read(order_, position);
    return run && runs_.contains(run->id);
  }

private:
  run_order order_;
  const changed_runs& runs_;
  std::vector<std::string> keys_;
};

// Intersects lists. Each list in turn seeks the position that the one before has reached, so the shortest
// list limits the number of steps.
class run_intersection {
public:
  run_intersection(cursor rows, const changed_run_rows& changed, std::vector<std::string> lists,
                   std::string from)
      : rows_{std::move(rows)}, changed_{changed}, lists_{std::move(lists)}, position_{std::move(from)} {}

  // No match is left before this position.
  [[nodiscard]] const std::string& position() const noexcept { return position_; }
  [[nodiscard]] bool is_at_match() const noexcept { return agreed_count_ == lists_.size(); }
  void pass_match() {
    position_ += '\0';
    agreed_count_ = 0;
    has_passed_ = true;
  }

  // Reads one row. Returns false at the end of a list.
  result<bool> step() {
    const bool stays_in_list = std::exchange(has_passed_, false);
    if (!stays_in_list) current_ = (current_ + 1) % lists_.size();
    const auto& list = lists_[current_];
    auto next = changed_.seek(list, position_);
    auto row = stays_in_list && is_at_stored_row_ ? rows_.next() : rows_.seek(as_key(list + position_));
    for (is_at_stored_row_ = false; row && *row; row = rows_.next()) {
      if (const auto r = read_plain_record((*row)->value, seed_of_key((*row)->key)); !r)
        return corrupted_by("a row of the index of runs: ", r.error());
      const auto key = as_text((*row)->key);
      if (!key.starts_with(list) || (next && *next <= key.substr(list.size()))) break;
      if (changed_.hides(key.substr(list.size()))) continue;
      next = key.substr(list.size());
      is_at_stored_row_ = true;
      break;
    }
    if (!row) return row.error();
    if (!next) return false;
    agreed_count_ = *next == position_ ? agreed_count_ + 1 : 1;
    position_ = *next;
    return true;
  }

private:
  cursor rows_;
  const changed_run_rows& changed_;
  std::vector<std::string> lists_;
  std::string position_;
  std::size_t current_ = 0, agreed_count_ = 0;
  bool has_passed_ = false, is_at_stored_row_ = false;
};

result<std::list<run_intersection>> open_run_lists(MDB_txn* txn, table_id indexes, const run_scan& scan,
                                                   const changed_run_rows& changed, const std::string& from) {
  std::list<run_intersection> out;
  for (const auto state : scan.states) {
    for (const auto& terms : scan.term_sets) {
      std::vector<std::string> lists;
      for (const auto term : terms) lists.push_back(run_list_key(scan.prefix, term, scan.order, state));
      if (lists.empty()) lists.push_back(run_list_key(scan.prefix, term_of_all_runs, scan.order, state));
      auto rows = cursor::open(txn, indexes);
      if (!rows) return rows.error();
      out.emplace_back(std::move(*rows), changed, std::move(lists), from);
    }
  }
  return out;
}

}  // namespace

std::vector<std::byte> indexed_run::entry_value() const {
  auto text = static_cast<char>(state) + inverted_time(ended_at) + inverted_time(started_at);
  for (const auto term : terms) big_endian::append(text, term);
  const auto bytes = as_key(text);
  return {bytes.begin(), bytes.end()};
}

std::uint64_t run_term(std::string_view name, std::string_view value) {
  return lasting_hash(name_key(name, value));
}

std::vector<std::string> run_row_keys(std::string_view path, std::span<const std::byte> value) {
  if (value.size() < run_terms_offset || (value.size() - run_terms_offset) % run_number_size != 0) return {};
  const auto prefix = path.substr(0, path.rfind('/') + 1), id = path.substr(prefix.size());
  const auto state = static_cast<std::uint8_t>(value.front());
  const auto both_times = as_text(value).substr(1, 2 * run_number_size);
  std::vector<std::string> out;
  const auto add_rows = [&](std::uint64_t term) {
    out.emplace_back(run_list_key(prefix, term, run_order::by_start, state))
        .append(both_times.substr(run_number_size))
        .append(id);
    if (read_inverted_time(both_times) != 0)
      out.emplace_back(run_list_key(prefix, term, run_order::by_end, state)).append(both_times).append(id);
  };
  add_rows(term_of_all_runs);
  for (auto at = run_terms_offset; at < value.size(); at += run_number_size)
    add_rows(id_key::read(value.subspan(at)));
  return out;
}

std::optional<run_position> run_position::read(run_order order, std::string_view position) {
  const auto start_offset = order == run_order::by_end ? run_number_size : 0;
  if (position.size() <= start_offset + run_number_size) return std::nullopt;
  return run_position{read_inverted_time(position.substr(start_offset)),
                      order == run_order::by_end ? read_inverted_time(position) : 0,
                      position.substr(start_offset + run_number_size)};
}

result<run_scan_end> scan_run_index(MDB_txn* txn, table_id indexes, const run_scan& scan,
                                    const changed_runs& changed) {
  const auto& range = scan.order == run_order::by_end ? scan.ended : scan.started;
  run_scan_end out;
  if (range.before <= range.from) return out;
  const changed_run_rows changed_rows{scan, changed};
  auto open =
      open_run_lists(txn, indexes, scan, changed_rows, std::max(scan.from, inverted_time(range.before - 1)));
  if (!open) return open.error();
  const auto oldest = inverted_time(range.from);
  for (std::string last_time; !open->empty();) {
    const auto first = std::ranges::min_element(*open, {}, &run_intersection::position);
    const auto time = first->position().substr(0, run_number_size);
    if (time > oldest) break;
    // This position has no id, because the caller may not be allowed to know that run.
    if (out.examined >= scan.examined_max && time != last_time) return run_scan_end{time, out.examined};
    last_time = time;
    if (first->is_at_match()) {
      const auto run = run_position::read(scan.order, first->position());
      if (!run) return corrupted("a row of the index of runs has an invalid key");
      if (scan.started.contains(run->started_at) && !scan.take(first->position(), run->id))
        return run_scan_end{first->position(), out.examined};
      first->pass_match();
    }
    ++out.examined;
    const auto has_row = first->step();
    if (!has_row) return has_row.error();
    if (!*has_row) open->erase(first);
  }
  return out;
}

}  // namespace posthorn
