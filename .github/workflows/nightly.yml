# CI and the slow parts, with a job for each slow stage, because GitHub ends a job after six hours.
name: Nightly

on:
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  system:
    uses: ./.github/workflows/run.yml
    with:
      command: .ci/run
      artifact: results

  # A failure here means that an upper bound in pyproject.toml cannot be raised yet.
  next:
    uses: ./.github/workflows/run.yml
    with:
      command: env UNBOUNDED=1 tools/test --only newest
      artifact: results-next

  slow:
    strategy:
      fail-fast: false
      matrix:
        stage: [native, long, seeds, sanitize-sim, sanitize, tsan, mutants, vm, kubernetes, newest, models, fuzz, aarch64]
    uses: ./.github/workflows/run.yml
    with:
      command: tools/test --next 300 --only ${{ matrix.stage }}
      artifact: results-${{ matrix.stage }}
