// wire::AccessRules for Cython.
#pragma once

#include "curve_py/_native/glue.h"
#include "native/wire/access.h"

namespace curve::glue {

inline wire::AccessRules access_rules(const std::vector<std::string>& secrets, int tickets,
                                      int tls) {
  wire::AccessRules rules{
      {}, static_cast<wire::Adoption>(tickets), static_cast<wire::Adoption>(tls)};
  for (const std::string& secret : secrets) rules.secrets.push_back(to_bytes(secret));
  return rules;
}

}  // namespace curve::glue
