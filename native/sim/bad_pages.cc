#include "native/sim/bad_pages.h"

#include <algorithm>

#include "native/chunkstore/page_map.h"
#include "native/sim/disk.h"

namespace curve::sim {

bool spoil_pages(StoreNodes& stores, Random& random) {
  constexpr size_t kSlotsMax = 6;  // of one store
  bool any = false;
  for (size_t number = 0; number < stores.count(); ++number) {
    Disk& disk = *stores.node(number).disk;
    const VirtualFile* data = disk.find("/store/data");
    const chunkstore::Geometry layout = stores.geometry(number);
    std::vector<uint64_t> offsets;
    for (uint64_t at = layout.pages_offset; data && at < layout.blocks_offset;
         at += chunkstore::kStructBytes) {
      chunkstore::PageSlot slot;
      data->read(at, std::as_writable_bytes(std::span(&slot, 1)));
      const chunkstore::PageId id{slot.copyset, {slot.volume, slot.chunk}, slot.page};
      if (slot.magic == chunkstore::kPageMagic &&
          chunkstore::PageMap::hash_of(id) % stores.count() == number)
        offsets.push_back(at);
    }
    random.shuffle(offsets);
    offsets.resize(std::min(offsets.size(), kSlotsMax));
    for (const uint64_t at : offsets)
      any |= disk.flip_bit("/store/data", at, at + chunkstore::kStructBytes);
  }
  return any;
}

}  // namespace curve::sim
