# What each stage of CI does: the stage NAME is the function stage_NAME. tools/test sources this
# file, and decides which stages run and when.
# shellcheck shell=bash

results=${CURVE_RESULTS:-$CURVE_BUILD/results}
bin=$CURVE_VENV/bin
short_seeds=20

# count PASSED FAILED SKIPPED: adds to the numbers in the last line.
count() { echo "$*" >>"$results/counts"; }

# count_report NAME: counts the tests of a JUnit report. Fails if one was skipped without permission.
count_report() {
  "$(find_python)" tools/count-tests "$results/$1.xml" >>"$results/counts" 2>>"$results/failures"
}

# check TITLE COMMAND...: one lint check, output only if it fails.
check() {
  local title=$1
  shift
  if "$@" >"$results/check.log" 2>&1; then
    note "   ok      $title"
    count 1 0 0
  else
    note "   FAILED  $title"
    head -50 "$results/check.log" >&2
    count 0 1 0
    touch "$results/lint-failed"
  fi
}

format_is_current() {
  local file status=0
  while read -r file; do
    "$bin/clang-format" --dry-run -Werror "$file" 2>/dev/null || { echo "$file" && status=1; }
  done < <(find native -name '*.h' -o -name '*.cc' -o -name '*.c' | sort)
  [ $status -eq 0 ] || echo "to correct them: $bin/clang-format -i FILE ..."
  return $status
}

stage_lint() {
  install_conda_program biome biome=2.4.10
  install_conda_program actionlint actionlint=1.7.12
  check "ruff: rules" "$bin/ruff" check --quiet --output-format=concise .
  check "ruff: format" "$bin/ruff" format --quiet --check .
  check "mypy" "$bin/mypy"
  check "import-linter" "$bin/lint-imports" --no-logo
  check "layers of native/" tools/check-layering
  check "clang-format" format_is_current
  check "clang-tidy and shellcheck on new files" tools/check-new-files
  check "biome" "$CURVE_BUILD/bin/biome" ci --error-on-warnings --colors=off
  check "actionlint" "$CURVE_BUILD/bin/actionlint" -no-color
  check "generated asyncio classes" "$bin/python" tools/gen-async --check
  check "generated messages" "$bin/python" tools/gen-proto --check
  check "reference tables" "$bin/python" tools/gen-docs --check
  check "links" "$bin/python" tools/check-links
  check "the manual's total of words" "$bin/python" tools/check-words
  check "the manual's site" "$bin/mkdocs" build --strict --quiet --site-dir "$CURVE_BUILD/site"
  [ ! -e "$results/lint-failed" ]
}

# The GoogleTest programs take a fifth of CI's time, and most commits leave their result as it is.
stage_native_if_due() { as_one_test tools/test --slow run-if-due native; }

# run_sim DIRECTORY SEEDS [OPTION...]: that many runs of each simulation; one that fails prints how
# to reproduce it.
run_sim() {
  local program=$1/native/sim/curve_sim status=0
  "$program" --seeds "$2" --jobs "$CURVE_JOBS" "${@:3}" || status=$?
  if [ $status -eq 0 ]; then
    count "$2" 0 0
  else
    count 0 1 0
  fi
  return $status
}

stage_sim_short() {
  CURVE_TARGET=curve_sim build_native "$CURVE_BUILD"
  run_sim "$CURVE_BUILD" $short_seeds
}

stage_sim() {
  CURVE_TARGET=curve_sim build_native "$CURVE_BUILD"
  local seeds=${SIM_SEEDS:-80} status=0
  run_sim "$CURVE_BUILD" "$seeds" --start $((short_seeds + 1)) || status=$?
  seeds=$((short_seeds + seeds))
  # Those of consensus and log alone cost a tenth.
  run_sim "$CURVE_BUILD" $((3 * seeds)) --only replicas --start $((seeds + 1)) || status=$?
  return $status
}

# as_one_test COMMAND...: runs the command and counts it as one test.
as_one_test() {
  local status=0
  "$@" || status=$?
  if [ $status -eq 0 ]; then count 1 0 0; else count 0 1 0; fi
  return $status
}

# Processes that a test started and did not stop, one "pid command" per line: they carry the mark in
# their environment.
leftovers() {
  local file pid
  for file in $(grep -lszx "CURVE_TEST_RUN=$1" /proc/[0-9]*/environ); do
    pid=${file#/proc/}
    pid=${pid%/environ}
    printf '%s %s\n' "$pid" "$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline")"
  done
}

end_leftovers() { leftovers "$1" | cut -d' ' -f1 | xargs --no-run-if-empty kill -9 || true; }

# What an interrupted test left mounted in its directory.
unmount_below() {
  awk -v below="$1/" 'index($2, below) == 1 { print $2 }' /proc/self/mounts |
    xargs --no-run-if-empty umount --lazy || true
}

# Stores are preallocated, so those that tests leave behind soon fill a disk.
has_little_left() {
  local limit_mib=2048
  [ "$(du -xsm "$1" | cut -f1)" -gt $limit_mib ] || return 0
  note "the tests left more than $limit_mib MiB; their fixtures must remove these directories:"
  du -xh --max-depth=3 --threshold=100M "$1" >&2
  return 1
}

# run_pytest NAME WORKERS PYTEST_ARGUMENT...: tests against the installed package. Each worker runs
# one file at a time. Files start in the order of the arguments, so the last should have short files.
run_pytest() {
  local status=0 mark=$1-$$-$RANDOM left scratch
  trap 'end_leftovers "$mark"' TERM INT
  scratch=$(mktemp -d "${TMPDIR:-/tmp}/curve-test.XXXXXX")
  unset PYTHONDONTWRITEBYTECODE # or each worker would compile every test again
  # PYTHONSAFEPATH: `python -m` takes the installed package too, not the checkout that it stands in.
  CURVE_TEST_RUN=$mark CURVE_BUILD=$CURVE_BUILD PATH=$bin:$PATH PYTHONSAFEPATH=1 \
    "$bin/pytest" "${@:3}" --quiet --numprocesses="$2" --dist=loadfile --no-loadscope-reorder \
    --junitxml="$results/$1.xml" --basetemp="$scratch/t" || status=$?
  count_report "$1" || status=$?
  left=$(leftovers "$mark")
  if [ -n "$left" ]; then
    note "left running by the $1 tests:" "$left"
    end_leftovers "$mark"
    count 0 1 0
    status=1
  fi
  unmount_below "$scratch"
  if [ $status -eq 0 ] && ! has_little_left "$scratch"; then
    count 0 1 0
    status=1
  fi
  rm -rf "$scratch"
  return $status
}

# Ubuntu has Chromium only as a snap. There the dashboard's tests use a browser in PATH.
install_chromium() {
  if grep -qx ID=debian /etc/os-release; then tools/install-deps chromium-headless-shell; fi
}

# The programs that the tests in the given folders need, beyond those of the short stages.
install_programs_for() {
  install_minio
  [[ $* != *unit* ]] || install_seaweedfs
  [[ $* != *cluster* ]] || install_chromium
  [[ $* != *cluster* ]] || tools/install-deps libjson-perl libjson-xs-perl
  [[ $* != *@(unit|cluster)* ]] || tools/install-deps systemd groff-base
  if [[ $* == *cluster* ]] && grep -qx ID=debian /etc/os-release; then tools/fetch-qemu; fi
  [[ $* != *@(deploy|nodes)* ]] || install_helm
  [[ $* != *nodes* ]] || PYTHONPATH=tests "$bin/python" -P -m harness.kubernetes.small.control_plane
  [[ $* != *@(csi|deploy)* ]] || install_promtool
  if [[ $* == *csi* ]]; then
    install_csi_sanity
    install_ganesha
  fi
  # Some tests use the fio engine, or the benchmark's floor.
  [[ $* != *@(cluster|faults)* ]] || CURVE_TARGET="fio_curve curve_floor" build_native
}

# stage_python STAGE...: runs several stages at once, because workers are idle while the last file of
# a run finishes.
stage_python() { run_pytest python 3 "${@/#/tests/}" -m "not system and not long"; }

# These tests mostly wait, so it takes six to keep two cores busy. More would need too much disk.
stage_python_system() {
  local folders=("${@%-system}") tests
  tests=$(exec_slow_tests ci-tests "${folders[@]}")
  mapfile -t tests <<<"$tests"
  install_programs_for "${folders[@]}"
  run_pytest python-system $((CURVE_JOBS < 2 ? 3 : 6)) "${tests[@]}" -m "system and not long"
}

# stage_prepare [fio] [sim]: installs the dependencies. pip uses one core and waits for downloads,
# so the other core meanwhile builds what is named. The package takes the simulation's libraries
# from ccache.
stage_prepare() {
  tools/install-deps fio # for the benchmark as an installed package runs it
  local status=0
  install_requirements dev &
  [[ $* != *fio* ]] || tools/fetch-fio || status=$?
  [[ $* != *sim* ]] || CURVE_TARGET=curve_sim build_native || status=$?
  wait $!
  return $status
}

stage_package() { install_package; }

stage_coverage() {
  unset COVERAGE_PROCESS_START
  "$bin/coverage" combine --quiet
  "$bin/coverage" html --quiet --directory="$results/coverage"
  note "   $("$bin/coverage" report --format=total) % of lines and branches;" \
    "see $results/coverage/index.html"
}
