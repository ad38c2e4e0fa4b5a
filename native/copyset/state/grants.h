// Grants lets a sole writer read from followers for wire::kGrantNs, and holds back the confirmation
// of its volume's fences until that time is over (R23). A follower may not know of a fence, so
// nothing else would stop such a client.
//
// Invariant: a fence is confirmed only when every earlier grant for its volume has expired. Grants
// are not stored, so a new leader assumes that its predecessor has just given one.
// Thread: the loop's.
#pragma once

#include <functional>
#include <map>

#include "native/copyset/state/copyset.h"
#include "native/copyset/state/store.h"

namespace curve::copyset {

class Grants {
 public:
  using Answer = std::function<void(Code)>;

  explicit Grants(const Store& store);
  ~Grants();

  // Returns false if the client must not read from followers now.
  bool give(const Copyset& copyset, VolumeId volume, Epoch epoch);
  // Wraps the answer to an entry that shuts out clients of these volumes, or admits further ones.
  Answer after_expiry(const Copyset& copyset, std::vector<VolumeId> volumes, Answer answer);
  void role_changed(const Copyset& copyset);
  void stop();  // refuses what waits, which the metaservers then order again

 private:
  struct Given {
    Term term = 0;  // in which this store last led
    uint64_t inherited_until_ns = 0;
    std::map<VolumeId, uint64_t> until_ns;
  };
  uint64_t end_of_new_grant_ns() const;
  void confirm_due();

  const Store store_;
  PerCopyset<Given> given_;
  std::multimap<uint64_t, Answer> waiting_;
  io::Timer timer_;
};

}  // namespace curve::copyset
