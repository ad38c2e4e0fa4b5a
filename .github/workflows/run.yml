# Runs one of Curve's scripts on Debian 12 as root. The other workflows only name the command.
name: Run

on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
      artifact:
        description: The name under which the packages and the test results are kept.
        type: string
        required: true
      minutes:
        type: number
        default: 350

permissions:
  contents: read

jobs:
  run:
    runs-on: ${{ vars.CURVE_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 360
    container:
      image: debian:12
      # The tests need io_uring, mounts and namespaces, and an init that reaps orphans.
      options: --privileged --init
      # New loop devices appear only in the host's /dev. Stores and images cannot be on overlayfs.
      volumes:
        - /dev:/dev
        - /tmp
        - /var/lib/containers
        - /opt:/host/opt
        - /usr:/host/usr
    env:
      LANG: C.UTF-8
    steps:
      # A private repository's runner starts with as little as 13 GB, beside some 30 GB of tools.
      - name: Check the disk space
        shell: bash
        env:
          HOST: /host
          RUNNER_KIND: ${{ runner.environment }}
        run: |
          free_gib() { df --output=avail -B1G /tmp | tail -n 1 | tr -d ' '; }
          if [ "$RUNNER_KIND" = github-hosted ] && [ "$(free_gib)" -lt 45 ]; then
            rm -rf "${HOST:?}"/opt/{az,google,hostedtoolcache/*,microsoft} \
              "${HOST:?}"/usr/{lib/{google-cloud-sdk,jvm},share/{dotnet,miniconda,swift}} \
              "${HOST:?}"/usr/local/{.ghcup,julia*,lib/android,share/{chromium,powershell}}
          fi
          free=$(free_gib)
          advice="Name a runner with 35 GiB free in the repository variable CURVE_RUNNER."
          if [ "$free" -lt 25 ]; then
            echo "::error::The runner has $free GiB free, which is too little for the tests. $advice"
            exit 1
          elif [ "$free" -lt 35 ]; then
            echo "::warning::The runner has $free GiB free, which the tests may use up. $advice"
          else
            echo "The runner has $free GiB free."
          fi
      - name: Prepare the container
        run: |
          apt-get update -qq
          apt-get install -qq --no-install-recommends ca-certificates git procps xz-utils
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The tests build earlier releases from the history.
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - name: ${{ inputs.command }}
        run: $COMMAND
        env:
          COMMAND: ${{ inputs.command }}
        timeout-minutes: ${{ inputs.minutes }}
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: ${{ inputs.artifact }}
          path: |
            build/results
            build/parts
            build/next/build/parts
            tests/records
            dist
          if-no-files-found: ignore
          retention-days: 14
