#include "durable/encoding/message_tree.hpp"

#include <capnp/any.h>
#include <capnp/message.h>
#include <capnp/serialize.h>
#include <kj/array.h>
#include <boost/container/small_vector.hpp>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <limits>
#include <string>
#include <vector>

namespace posthorn {

namespace {

// How many words may be looked at, those of lists without content included: a message that is a tree has no more than its
// own.
capnp::ReaderOptions limits_for(std::size_t words) {
  constexpr std::uint64_t least = std::uint64_t{8} << 20;
  capnp::ReaderOptions out;
  out.traversalLimitInWords = least + 4 * std::uint64_t{words};
  out.nestingLimit = std::numeric_limits<int>::max();
  return out;
}

error too_deep(std::size_t levels_max) {
  return refused("is nested deeper than " + std::to_string(levels_max) +
                 " levels, the maximum that can be read back");
}

// A struct or list on the way from the root to where the walk is.
struct level {
  capnp::List<capnp::AnyPointer>::Reader pointers;
  capnp::List<capnp::AnyStruct>::Reader structs;  // of a list of structs, which has no pointers of its own
  unsigned next = 0;
};

class walk {
public:
  explicit walk(std::size_t levels_max) : levels_max_{levels_max} {}

  result<void> over(const capnp::AnyPointer::Reader& root) {
    if (auto r = enter(root); !r) return r;
    while (!levels_.empty()) {
      auto& here = levels_.back();
      const auto at = here.next++;
      if (at < here.structs.size()) {
        if (levels_.size() >= levels_max_) return too_deep(levels_max_);
        levels_.push_back({here.structs[at].getPointerSection(), {}});
      } else if (at < here.pointers.size()) {
        const auto pointer = here.pointers[at];
        if (auto r = enter(pointer); !r) return r;
      } else {
        levels_.pop_back();
      }
    }
    return {};
  }

private:
  result<void> enter(const capnp::AnyPointer::Reader& pointer) {
    if (pointer.isStruct()) {
      if (levels_.size() >= levels_max_) return too_deep(levels_max_);
      levels_.push_back({pointer.getAs<capnp::AnyStruct>().getPointerSection(), {}});
    } else if (pointer.isList()) {
      const auto list = pointer.getAs<capnp::AnyList>();
      const bool of_structs = list.getElementSize() == capnp::ElementSize::INLINE_COMPOSITE;
      if (!of_structs && list.getElementSize() != capnp::ElementSize::POINTER) return {};
      if (levels_.size() >= levels_max_) return too_deep(levels_max_);
      if (!of_structs) {
        levels_.push_back({list.as<capnp::List<capnp::AnyPointer>>(), {}});
        return {};
      }
      const auto structs = list.as<capnp::List<capnp::AnyStruct>>();
      if (structs.size() == 0) return {};
      if (levels_.size() + 1 >= levels_max_) return too_deep(levels_max_);
      // All of them have as many pointers as the first.
      if (structs[0].getPointerSection().size() != 0) levels_.push_back({{}, structs});
    }
    return {};
  }

  const std::size_t levels_max_;
  boost::container::small_vector<level, 16> levels_;
};

}  // namespace

bool is_shallow_struct(std::span<const std::byte> flat) noexcept {
  constexpr std::uint64_t word_size = 8, size_max = 1024, list_pointer = 1, of_bytes = 2;
  const auto word_at = [&flat](std::uint64_t index) {
    std::uint64_t word = 0;
    std::memcpy(&word, flat.data() + index * word_size, word_size);
    return word;
  };
  // The segment table names one segment, and the root struct directly follows its pointer.
  const std::uint64_t size = flat.size() / word_size;
  if (size < 2 || size > size_max || word_at(0) != (size - 1) << 32U) return false;
  const auto root = word_at(1), first_pointer = 2 + (root >> 32U & 0xffffU),
             end = first_pointer + (root >> 48U);
  if (static_cast<std::uint32_t>(root) != 0 || end > size) return false;
  for (auto at = first_pointer; at < end; ++at) {
    const auto pointer = word_at(at);
    if (pointer == 0) continue;
    const auto offset = (pointer & 0xffffffffU) >> 2U;  // A negative one counts as too large.
    const auto length = ((pointer >> 35U) + word_size - 1) / word_size;
    if ((pointer & 3U) != list_pointer || (pointer >> 32U & 7U) != of_bytes ||
        at + 1 + offset + length > size)
      return false;
  }
  return true;
}

result<void> check_tree(std::span<const std::byte> flat, std::size_t levels_max) {
  if (levels_max != 0 && is_shallow_struct(flat)) return {};
  const auto size = flat.size() / sizeof(capnp::word);
  kj::Array<capnp::word> copy;
  const auto* first = reinterpret_cast<const capnp::word*>(flat.data());
  if (reinterpret_cast<std::uintptr_t>(first) % alignof(std::uint64_t) != 0) {
    copy = kj::heapArray<capnp::word>(size);
    std::memcpy(copy.begin(), flat.data(), size * sizeof(capnp::word));
    first = copy.begin();
  }
  try {
    capnp::FlatArrayMessageReader message{kj::arrayPtr(first, size), limits_for(size)};
    return walk{levels_max}.over(message.getRoot<capnp::AnyPointer>());
  } catch (const kj::Exception& e) {
    return corrupted(std::string{"cannot be read: "} + e.getDescription().cStr());
  }
}

result<void> check_json_depth(std::string_view json) {
  std::size_t depth = 0;
  bool in_text = false;
  for (std::size_t at = 0; at < json.size(); ++at) {
    const char c = json[at];
    if (in_text) {
      if (c == '\\') ++at;
      in_text = c != '"';
    } else if (c == '"') {
      in_text = true;
    } else if (c == '{' || c == '[') {
      if (++depth > json_nesting_max) return too_deep(json_nesting_max);
    } else if ((c == '}' || c == ']') && depth != 0) {
      --depth;
    }
  }
  return {};
}

}  // namespace posthorn
