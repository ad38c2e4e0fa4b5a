# Divides the slow stages of tools/test into parts, and remembers each part's result with a digest
# of the files that it covers. A part should take under half an hour on two cores.
# shellcheck shell=bash

ledger=$CURVE_BUILD/ledger
seeds_per_part=1000 mutant_parts=12 long_files_per_part=6
long_folders=(nodes basic unit cluster csi faults deploy)

is_debian_12() { grep -qx VERSION_CODENAME=bookworm /etc/os-release; }

# test_files FOLDER: prints those in tests/FOLDER, at any depth.
test_files() { find "tests/$1" -name 'test_*.py' | LC_ALL=C sort; }
names_of_files() { sed 's|.*/test_||; s/\.py$//'; }
with_long_tests() { test_files "$1" | xargs --no-run-if-empty grep -l 'mark\.long' || true; }

# long_files PART: a part is a file of tests/long, or FOLDER-N. The first of a folder also gets the
# files that do not name the mark, so that none is left out.
long_files() {
  local folder=${1%-*} number=${1##*-}
  [ "$folder" != "$1" ] || { echo "tests/long/test_$1.py" && return; }
  with_long_tests "$folder" |
    sed -n "$(((number - 1) * long_files_per_part + 1)),$((number * long_files_per_part))p"
  [ "$number" -gt 1 ] || test_files "$folder" | grep -vxFf <(with_long_tests "$folder") || true
}

# parts_of STAGE: prints their names.
parts_of() {
  local folder files first total=${SIM_SEEDS_LONG:-10000}
  case $1 in
    sanitize | tsan) echo build tests ;;
    seeds)
      for ((first = 1; first <= total; first += seeds_per_part)); do
        echo "$first-$((first + seeds_per_part > total ? total : first + seeds_per_part - 1))"
      done
      ;;
    mutants) seq $mutant_parts ;;
    long)
      test_files long | names_of_files
      for folder in "${long_folders[@]}"; do
        files=$(with_long_tests "$folder" | wc -l)
        seq -f "$folder-%g" $(((files + long_files_per_part - 1) / long_files_per_part))
      done
      ;;
    vm)
      echo nbd agent agent-nbd agent-limits ext4-growth nvme luks lvm vhost-user machines
      test_files vm/share | names_of_files | sed 's/^/share:/'
      # The newer kernels are fetched only on Debian 12.
      is_debian_12 || return 0
      echo {,newest-}{ublk,ublk-csi}
      test_files vm/share | names_of_files | sed 's/^/newest-share:/'
      ;;
    aarch64) echo wheel crc sim store guest image ;;
    kubernetes) test_files kubernetes | names_of_files ;;
    *) echo all ;;
  esac
}

files_in() { git ls-files --cached --others --exclude-standard -- "$@"; }

# covered_by STAGE PART: prints the files on which the result depends. Other parts' tests are not
# among them, and of the manual only the guides are, whose commands some tests run.
covered_by() {
  local native=(native cmake CMakeLists.txt tools/{lib.sh,test-stages.sh})
  case $1 in
    system) files_in . && return ;;
    sanitize-sim | sanitize | tsan | seeds) files_in "${native[@]}" && return ;;
    mutants) files_in "${native[@]}" tools/sim && return ;;
    fuzz) files_in "${native[@]}" tests/fuzz tools/fuzz && return ;;
    models) files_in docs/models tools/model && return ;;
    long) long_files "$2" ;;
    kubernetes) echo "tests/kubernetes/test_$2.py" ;;
    *) test_files "$1" ;;
  esac
  files_in docs/guides
  files_in . ':!*.md' ':!tools/word-budgets.txt' ':(exclude,glob)tests/**/test_*.py'
}

# digest_of STAGE/PART. A file that is deleted but still in the index counts as absent.
digest_of() {
  {
    echo "${SIM_SEEDS:-} ${SIM_SEEDS_SANITIZED:-} ${FUZZ_SECONDS:-} ${UNBOUNDED:-}"
    covered_by "${1%/*}" "${1#*/}" | LC_ALL=C sort -u | xargs -d '\n' sha256sum 2>/dev/null || true
  } | sha256sum | cut -d' ' -f1
}

# record STAGE/PART DIGEST RESULT SECONDS
record() {
  mkdir -p "$ledger/${1%/*}"
  echo "${*:2}" >"$ledger/$1"
}

# state_of STAGE/PART DIGEST: prints passed or failed with the seconds, or else stale or missing.
state_of() {
  local digest result
  [ -f "$ledger/$1" ] || { echo missing && return; }
  read -r digest result <"$ledger/$1"
  if [ "$digest" = "$2" ]; then echo "$result"; else echo stale; fi
}
