#include "persist/lmdb/page_check.hpp"

#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/page_layout.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

namespace posthorn {

namespace {

// LMDB's description of one tree.
struct tree_root {
  static constexpr std::size_t stored_size = 48;

  explicit tree_root(std::span<const std::byte> stored)
      : flags{native_number_at<std::uint16_t>(stored, 4)},
        depth{native_number_at<std::uint16_t>(stored, 6)},
        page_count{native_number_at<std::uint64_t>(stored, 8) + native_number_at<std::uint64_t>(stored, 16) +
                   native_number_at<std::uint64_t>(stored, 24)},
        entry_count{native_number_at<std::uint64_t>(stored, 32)},
        page{native_number_at<std::uint64_t>(stored, 40)} {}

  std::uint16_t flags, depth;
  std::uint64_t page_count, entry_count, page;
};

class page_walk {
public:
  explicit page_walk(MDB_env* environment) : page_size_{checked_page_size(environment)} {
    mdb_env_get_fd(environment, &file_);
  }

  page_report check_all(std::uint64_t size_max, const record_visitor& visit) {
    if (page_size_ == 0) return {};
    is_whole_ = report_.is_checked = true;
    if (!read_tables()) return std::move(report_);
    std::uint64_t page_count = 0;
    for (const auto& [name, root] : tables_) page_count += root.page_count;
    // A count beyond the end of the file is damaged itself, and says nothing about the size.
    if (std::min(page_count, last_page_) > size_max / page_size_) return {};
    if (last_page_ < read_ahead_size_max / page_size_) ::posix_fadvise(file_, 0, 0, POSIX_FADV_WILLNEED);
    for (const auto& [name, root] : tables_) {
      on_record_ = nullptr;
      if (visit) on_record_ = [&](const cursor::item& item) { visit(table_, item); };
      walk_tree(name, root);
    }
    on_record_ = [this](const cursor::item& item) { take_free_pages(item.value); };
    walk_tree(std::string{free_list_name}, tree_root{std::span{meta_}.subspan(free_root_offset)});
    return std::move(report_);
  }

  result<bool> check_next(page_position& position, std::uint64_t size_max) {
    if (page_size_ == 0) return false;
    if (read_tables()) {
      on_record_ = nullptr;
      pages_left_ = std::max<std::uint64_t>(1, size_max / page_size_);
      for (auto at = tables_.lower_bound(position.table); at != tables_.end() && !paused_at_; ++at) {
        from_ = at->first == position.table ? position.key : std::string{};
        walk_tree(at->first, at->second);
      }
    }
    if (!report_.damage.empty())
      return error{errc::corrupted, report_.damage.front().text, error_detail::damaged_page};
    position = paused_at_ ? page_position{table_, *paused_at_} : page_position{};
    return paused_at_.has_value();
  }

private:
  using bound = std::optional<std::span<const std::byte>>;

  static constexpr std::size_t free_root_offset = 40, main_root_offset = 88, last_page_offset = 136,
                               transaction_offset = 144, meta_size = 152;
  static constexpr std::uint16_t depth_max = 32;
  static constexpr std::uint64_t read_ahead_size_max = std::uint64_t{256} << 20;
  using meta_bytes = std::array<std::byte, meta_size>;

  [[nodiscard]] bool read(std::uint64_t offset, std::span<std::byte> into) const {
    while (!into.empty()) {
      const auto got = ::pread(file_, into.data(), into.size(), static_cast<off_t>(offset));
      if (got < 0 && errno == EINTR) continue;
      if (got <= 0) return false;
      offset += static_cast<std::uint64_t>(got);
      into = into.subspan(static_cast<std::size_t>(got));
    }
    return true;
  }

  void note(const std::string& what, bound first = {}, bound end = {}) {
    const auto key = [](bound of) { return of ? std::optional{std::string{as_text(*of)}} : std::nullopt; };
    report_.damage.push_back(
        {table_, key(first), key(end),
         std::string{page_damage_words} + (table_.empty() ? "" : " in table " + table_) + ": " + what});
  }
  void note(std::uint64_t page, const char* what, bound first, bound end) {
    note("page " + std::to_string(page) + ": " + what, first, end);
  }

  // A commit may rewrite a meta page at any moment, so both are read until they stay the same.
  bool read_meta() {
    std::array<meta_bytes, 2> both{}, before{};
    do {
      before = both;
      if (!read(0, both[0]) || !read(page_size_, both[1])) return false;
    } while (both != before);
    const auto first = native_number_at<std::uint64_t>(both[0], transaction_offset),
               second = native_number_at<std::uint64_t>(both[1], transaction_offset);
    meta_ = both[first < second ? 1 : 0];
    last_page_ = native_number_at<std::uint64_t>(meta_, last_page_offset);
    // Commits alternate between the two. A damaged number may make LMDB take the older one for the newer.
    return !is_whole_ || std::max(first, second) - std::min(first, second) <= 1;
  }

  bool read_tables() {
    if (!read_meta()) {
      note("the two meta pages do not belong together");
      return false;
    }
    file_pages_ = static_cast<std::uint64_t>(std::max<off_t>(0, size_of_file())) / page_size_;
    if (is_whole_) is_used_.resize(file_pages_);
    on_record_ = [this](const cursor::item& item) {
      if (item.value.size() != tree_root::stored_size) return note("a table has an invalid description");
      tables_.emplace(as_text(item.key), tree_root{item.value});
    };
    walk_tree({}, tree_root{std::span{meta_}.subspan(main_root_offset)});
    // The store would create an empty table in the place of one whose name is damaged.
    for (const auto& table : tables_) {
      const auto& name = table.first;
      if (std::find(table_names.begin(), table_names.end(), name) != table_names.end()) continue;
      if (std::any_of(table_names.begin(), table_names.end(), [&](const std::string& known) {
            return known.size() == name.size() && !tables_.contains(known);
          }))
        note("a table has an unknown name");
    }
    return report_.damage.empty();
  }

  [[nodiscard]] off_t size_of_file() const {
    struct stat found {};
    return ::fstat(file_, &found) == 0 ? found.st_size : 0;
  }

  void walk_tree(const std::string& name, const tree_root& root) {
    table_ = name;
    record_count_ = 0;
    const bool is_free_list = name == free_list_name, is_empty = root.page == UINT64_MAX;
    const auto known = report_.damage.size();
    if ((!is_free_list && root.flags != 0) || (!is_empty && (root.depth == 0 || root.depth > depth_max))) {
      note("the description of the table is invalid");
    } else if (!is_empty) {
      walk(root.page, root.depth, {}, {});
    }
    if (!is_whole_ || is_free_list) return;
    if (report_.damage.size() == known && record_count_ != root.entry_count) {
      note("the table has " + std::to_string(record_count_) + " records, and its count says " +
           std::to_string(root.entry_count));
    }
    if (report_.damage.size() != known)
      report_.lost[name] = static_cast<std::int64_t>(root.entry_count - record_count_);
  }

  // Returns what is wrong with a reference to these pages, or null.
  const char* take_pages(std::uint64_t first, std::uint64_t count) {
    if (first < 2 || first > last_page_ || count - 1 > last_page_ - first) return "it is outside the store";
    // Free pages may lie after the end of the file.
    const auto end = std::min<std::uint64_t>(first + count, is_used_.size());
    for (auto page = first; page < end; ++page) {
      if (is_used_[page]) return "it is used twice";
    }
    for (auto page = first; page < end; ++page) is_used_[page] = true;
    return nullptr;
  }

  const char* load(std::uint64_t number, std::span<std::byte> into, bool is_leaf, bound first, bound end) {
    if (number >= file_pages_ || !read(number * page_size_, into)) return "it cannot be read";
    const page_layout page{into};
    if (page.number() != number) return "it has the number of another page";
    if (page.kind() != (is_leaf ? page_layout::leaf : page_layout::branch)) return "it is of the wrong kind";
    const bool is_ordered = table_ != free_list_name;
    if (const auto* const fault = page.fault(is_ordered)) return fault;
    if (page.size() == 0) return is_leaf ? take_pages(number, 1) : "it is empty";
    const std::size_t lowest = is_leaf ? 0 : 1;
    if (is_ordered && lowest < page.size() &&
        ((first && is_key_before(page.at(lowest).key, *first)) ||
         (end && !is_key_before(page.at(page.size() - 1).key, *end))))
      return "its keys belong elsewhere";
    return take_pages(number, 1);
  }

  // The recursion is bounded by `depth_max`.
  void walk(std::uint64_t number, unsigned depth, bound first, bound end) {
    std::vector<std::byte> bytes(page_size_);
    if (const auto* const fault = load(number, bytes, depth == 1, first, end))
      return note(number, fault, first, end);
    const page_layout page{bytes};
    if (depth == 1) return read_leaf(page);
    for (std::size_t i = 0; i < page.size() && !paused_at_; ++i) {
      const auto child = page.at(i);
      const auto next = i + 1 < page.size() ? bound{page.at(i + 1).key} : end;
      if (!from_.empty() && next && !is_key_before(as_key(from_), *next)) continue;
      if (pages_left_ == 0 && i != 0) {
        paused_at_ = as_text(child.key);
        return;
      }
      walk(child.page, depth - 1, i == 0 ? first : bound{child.key}, next);
    }
  }

  void read_leaf(const page_layout& page) {
    count_page();
    std::vector<std::byte> large;
    for (std::size_t i = 0; i < page.size(); ++i) {
      const auto one = page.at(i);
      const auto* fault = one.is_table != table_.empty() ? "an entry has the wrong flags" : nullptr;
      if (fault == nullptr && one.page != 0) fault = read_overflow(one, large);
      if (fault != nullptr) {
        note(one.page != 0 ? one.page : page.number(), fault, one.key, one.key);
        continue;
      }
      ++record_count_;
      if (on_record_) on_record_({one.key, one.page != 0 ? std::span<const std::byte>{large} : one.value});
    }
  }

  const char* read_overflow(const page_layout::entry& one, std::vector<std::byte>& value) {
    count_page();
    std::array<std::byte, page_layout::header_size> header{};
    if (one.page >= file_pages_ || !read(one.page * page_size_, header)) return "it cannot be read";
    const page_layout page{header};
    const std::uint64_t count = page.overflow_count();
    if (page.number() != one.page || page.kind() != page_layout::overflow ||
        count * page_size_ < header.size() + one.value_size || count > file_pages_)
      return "it is not the overflow page of its record";
    if (const auto* const fault = take_pages(one.page, count); fault != nullptr || !on_record_) return fault;
    value.resize(one.value_size);
    return read(one.page * page_size_ + header.size(), value) ? nullptr : "it cannot be read";
  }

  void count_page() noexcept { pages_left_ -= pages_left_ != 0 ? 1 : 0; }

  // A record is a count and as many page numbers, the highest first.
  void take_free_pages(std::span<const std::byte> list) {
    constexpr auto width = sizeof(std::uint64_t);
    if (list.size() < width || native_number_at<std::uint64_t>(list, 0) >= list.size() / width)
      return note("a list is longer than its record");
    for (auto i = native_number_at<std::uint64_t>(list, 0); i > 0; --i) {
      const auto number = native_number_at<std::uint64_t>(list, i * width);
      if (const auto* const fault = take_pages(number, 1)) return note(number, fault, {}, {});
    }
  }

  const std::size_t page_size_;
  mdb_filehandle_t file_ = -1;
  bool is_whole_ = false;  // the walk covers the whole file, so counts can be compared
  meta_bytes meta_{};
  std::uint64_t last_page_ = 0, file_pages_ = 0;
  std::map<std::string, tree_root> tables_;
  std::vector<bool> is_used_;
  page_report report_;

  // These describe the tree that is being walked.
  std::string table_, from_;
  std::function<void(const cursor::item&)> on_record_;
  std::uint64_t record_count_ = 0, pages_left_ = UINT64_MAX;
  std::optional<std::string> paused_at_;
};

}  // namespace

page_report check_pages(MDB_env* environment, std::uint64_t size_max, const record_visitor& visit) {
  return page_walk{environment}.check_all(size_max, visit);
}

result<bool> check_next_pages(MDB_env* environment, page_position& position, std::uint64_t size_max) {
  const auto pinned = read_transaction::begin(environment);
  if (!pinned) return pinned.error();
  return page_walk{environment}.check_next(position, size_max);
}

}  // namespace posthorn
