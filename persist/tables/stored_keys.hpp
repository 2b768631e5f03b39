// Reads the wrapped keys of virtual hosts from the table `access`, before anything else of a store is used.
#pragma once

#include "base/result.hpp"
#include "persist/lmdb/transaction.hpp"

#include <filesystem>

namespace posthorn {

class key_ring;

// Unwraps all keys into `ring`. Returns `refused` if the ring lacks a master key. Damage to the table is left to
// the next reader, which reports it.
[[nodiscard]] result<void> load_stored_keys(MDB_txn* txn, key_ring& ring);
// The same for a store that is locked but not open yet. It changes no file.
[[nodiscard]] result<void> load_stored_keys(const std::filesystem::path& directory, key_ring& ring);

}  // namespace posthorn
